# Three Paxos nodes with a read lease longer than the election timeout. Clocks drift within the
# configured bound, and leaders are partitioned with some clients.
# Expected: valid without a planted bug. A few seeds are unknown, because no leader is elected in time for a fault.
#
#   duress hunt examples/bugs/paxos-leases.yaml --bug stale-lease-after-leader-change

target:
  kind: paxos
  nodes: 3
  reads: lease
  lease: 900ms
  max_clock_drift_ppm: 600000   # hunts keep clock drift within this bound
  attempt_timeout: 100ms

workload:
  kind: register
  concurrency: 10

duration: 3s

faults:
  kinds: [partition, kill]
  interval: 1s
  duration: 800ms
  overlap: 2
  grudges: [leader-alone, leader-minority]
  clients: split
