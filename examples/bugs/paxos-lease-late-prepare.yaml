# Five Paxos nodes with read leases. n5 wins a pre-vote, but a slow disk delays its prepare until n2
# has been elected and holds a lease.
# Expected: no violation without a planted bug. A trigger then fires in few runs, so a hunt is unknown.
#
#   duress hunt examples/bugs/paxos-lease-late-prepare.yaml --bug lease-checked-only-in-pre-vote

target:
  kind: paxos
  nodes: 5
  reads: lease
  heartbeat: 100ms
  election_timeout: 400ms
  lease: 400ms
  attempt_timeout: 100ms

workload:
  kind: register
  concurrency: 10
  keys: 1

duration: 2500ms

faults:
  # Only n2 and n5 can reach a majority, and they cannot reach each other.
  - {at: 500ms, duration: 20ms, kill: n1}
  - {at: 500ms, duration: 2s, partition: {links: [[n2, n5], [n1, n3], [n1, n4], [n3, n4]]}}
  - {when: {node: n5, becomes: candidate}, duration: 300ms, slow-disk: {hosts: n5, by: 350ms}}
  # n2 does not learn of its successor.
  - {when: {node: n5, becomes: leader}, duration: 1s, partition: {links: [[n2, n1], [n2, n3], [n2, n4]]}}
