# The Byzantine generals: four nodes, including one traitor.
# Expected: valid.
#
#   duress run examples/generals.yaml
#
# A commander sends an order, and the other nodes relay it to each other. The traitor sends
# conflicting messages. Three loyal nodes outvote it, but two cannot:
#
#   duress run examples/generals.yaml --set target.nodes=3
#
# With signed messages, relayed orders cannot be forged and three nodes suffice:
#
#   duress run examples/generals.yaml --set target.nodes=3 --set target.signed=true
#
# Tolerating f traitors requires f + 1 rounds. Add `--set target.rounds=1` to break agreement again.

target:
  kind: generals
  nodes: 4
  traitors: 1
  # A node that misses a round counts as a traitor, so allow for scheduling delays on a busy machine.
  round: 400ms
  attempt_timeout: 4s

workload: {kind: consensus, concurrency: 6, keys: 6, ops_per_key: 6, values: 1000}

duration: 8s

faults: none
