# A Paxos cluster moves to other machines while it serves: two nodes join, the leader is replaced,
# and a founding member leaves. One node misses a change behind a partition.
# Expected: valid.
#
#   duress run examples/paxos-membership.yaml

target:
  kind: paxos
  nodes: 5
  absent: [n4, n5]

workload:
  kind: register
  rate: 100

duration: 7s

faults:
  - {at: 500ms, add-node: n4}
  - {at: 1500ms, duration: 1500ms, partition: {links: [[n3, n1], [n3, n2], [n3, n4], [n3, n5]]}}
  - {at: 2s, add-node: n5}
  - {at: 4s, replace-node: leader}
  - {at: 5500ms, remove-node: n2}
