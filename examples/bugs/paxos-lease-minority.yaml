# Five Paxos nodes with lease reads. Leaders are partitioned with one follower and some clients.
# Expected: valid without a planted bug.
#
#   duress hunt examples/bugs/paxos-lease-minority.yaml --bug lease-from-one-answer

target:
  kind: paxos
  nodes: 5
  reads: lease
  heartbeat: 50ms
  election_timeout: 100ms
  lease: 100ms
  attempt_timeout: 50ms

workload:
  kind: register
  concurrency: 10
  keys: 2

duration: 3s

faults:
  kinds: [partition]
  interval: 500ms
  duration: 400ms
  grudges: [leader-minority]
  clients: split
