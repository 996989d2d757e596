# Nodes join and leave a distributed hash table that has one copy of each key.
# Expected: valid.
#
#   duress run examples/textbook/churn.yaml
#   duress run examples/textbook/churn.yaml --set target.kind=kademlia
#   duress run examples/textbook/churn.yaml --set target.kind=can
#
# A joining node fetches the keys that are now its own, and a leaving node passes its keys on.
# Without this hand-over, they are lost:
#
#   duress run examples/textbook/churn.yaml --set target.hand_over=false  # exits with 1
#   duress run examples/textbook/churn.yaml --set target.hand_over=false --set target.kind=kademlia  # exits with 1
#   duress run examples/textbook/churn.yaml --set target.hand_over=false --set target.kind=can  # exits with 1

target: {kind: chord, nodes: 6, spares: 2, replicas: 1}

workload: {kind: objects, concurrency: 4, rate: 60}

duration: 5s

faults:
  - {at: 1s, add-node: n5}
  - {at: 2s, remove-node: n2}
  - {at: 3s, add-node: n6}
  - {at: 4s, remove-node: n3}
