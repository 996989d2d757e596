# The two generals problem: agreement over a lossy link.
# Expected: invalid.
#
#   duress run examples/two-generals.yaml
#
# A general attacks after receiving all expected messages. If the last message is lost, one general
# attacks alone. More acknowledgements or copies cannot rule this out:
#
#   duress hunt examples/two-generals.yaml --set target.acknowledgements=10
#
# The run is valid only on a reliable link, with timeouts that exceed scheduling delays:
#
#   duress run examples/two-generals.yaml --set faults=none --set target.timeout=2s --set target.attempt_timeout=5s

target:
  kind: two-generals
  acknowledgements: 2

workload: {kind: consensus, concurrency: 4, keys: 4, ops_per_key: 4, values: 1000}

duration: 10s

faults: [{at: 1s, duration: 8s, loss: {grudge: halves, share: 20%}}]
