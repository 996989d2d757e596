# A Dynamo-style ring spreads its keys over twelve nodes, one of which has just joined.
# Expected: valid.
#
#   duress run examples/textbook/virtual-nodes.yaml
#
# With 64 tokens, each node's share is the sum of many small arcs. With one token it is a single
# arc, and the longest of twelve is about three times the mean:
#
#   duress run examples/textbook/virtual-nodes.yaml --set target.virtual_nodes=1  # exits with 1
#
# Tokens are random, so a long hunt finds a ring that exceeds the limit even with 64.

target: {kind: dynamo, nodes: 12, spares: 1, virtual_nodes: 64, replicas: 1, read_quorum: 1, write_quorum: 1}

workload: {kind: collections, concurrency: 12, rate: 40, max_load: 1.8}

duration: 2s

faults: [{at: 1s, add-node: n12}]
