# A Paxos leader with lease reads is partitioned with some clients. The followers restart, and must
# still honour the lease. Clocks drift within the configured bound.
# Expected: valid without a planted bug.
#
#   duress hunt examples/bugs/paxos-lease-restart.yaml --bug lease-grant-lost-on-restart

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

duration: 8s

faults:
  - {at: 2s, duration: 5s, partition: {grudge: leader-alone, clients: split}}
  - {at: 2040ms, duration: 100ms, kill: [n2, n3]}
