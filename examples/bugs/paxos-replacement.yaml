# Three Paxos nodes and a spare. While n3 is isolated, n4 joins and n2 is replaced. The new n2 can
# reach only n3, which still counts the old n2 as one of three members.
# Expected: valid without a planted bug.
#
#   duress hunt examples/bugs/paxos-replacement.yaml --bug wiped-node-keeps-identity

target:
  kind: paxos
  nodes: 4
  absent: [n4]
  heartbeat: 25ms
  election_timeout: 100ms
  attempt_timeout: 100ms

workload:
  kind: register
  concurrency: 4
  keys: 2

duration: 3s

faults:
  - {at: 100ms, duration: 2800ms, partition: {links: [[n3, n1], [n3, n4]]}}
  - {at: 100ms, duration: 1300ms, partition: {links: [[n3, n2]]}}
  - {at: 300ms, add-node: n4}
  - {at: 800ms, duration: 700ms, remove-node: n2}
  - {at: 1400ms, duration: 1500ms, partition: {links: [[n2, n1], [n2, n4]]}}
