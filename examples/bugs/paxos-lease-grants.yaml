# Three Paxos nodes with long read leases. One follower loses its link to n1. After its grant
# expires, the other follower loses its link while its own grant is still valid.
# Expected: valid without a planted bug.
#
#   duress hunt examples/bugs/paxos-lease-grants.yaml --bug candidate-ignores-own-grant

target:
  kind: paxos
  nodes: 3
  reads: lease
  heartbeat: 50ms
  election_timeout: 100ms
  lease: 900ms
  attempt_timeout: 50ms

workload:
  kind: register
  concurrency: 10
  keys: 1

duration: 16s

faults:
  - {at: 1s, duration: 15s, partition: {links: [[n1, n3]]}}
  - {at: 8s, duration: 8s, partition: {links: [[n1, n2]]}}
