# A node joins a Dynamo-style ring with virtual nodes, and another one leaves.
# Expected: valid.
#
#   duress run examples/textbook/anti-entropy.yaml
#
# Nodes hand over the keys that they no longer replicate, and replicas find their differences with
# Merkle trees. Either is enough to fill the new replicas, but one is needed:
#
#   duress run examples/textbook/anti-entropy.yaml --set target.hand_over=false
#   duress run examples/textbook/anti-entropy.yaml --set target.hand_over=false --set target.anti_entropy=false  # exits with 1
#
# With one replica, there is nothing to compare, so only the hand-over helps:
#
#   duress run examples/textbook/anti-entropy.yaml --set target.replicas=1
#   duress run examples/textbook/anti-entropy.yaml --set target.replicas=1 --set target.hand_over=false  # exits with 1

target: {kind: dynamo, nodes: 6, spares: 1, virtual_nodes: 8, read_quorum: 1, write_quorum: 1}

workload: {kind: collections, concurrency: 4, keys: 64, rate: 60}

duration: 4s

faults:
  - {at: 2500ms, add-node: n6}
  - {at: 3500ms, remove-node: n2}
