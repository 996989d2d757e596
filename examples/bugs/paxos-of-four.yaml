# Four Paxos nodes under partitions. Neither side of a 2-2 split has a majority.
# Expected: valid without a planted bug.
#
#   duress hunt examples/bugs/paxos-of-four.yaml --bug off-by-one-majority

target:
  kind: paxos
  nodes: 4
  heartbeat: 40ms
  election_timeout: 160ms
  attempt_timeout: 100ms

workload:
  kind: register
  concurrency: 10

duration: 3s

faults:
  kinds: [partition, pause]
  interval: 300ms
  duration: 200ms
