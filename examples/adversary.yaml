# Somebody chooses which message comes next. Expected: valid.
#
#   duress run examples/adversary.yaml
#
# Four nodes agree on 0 or 1. Nothing is lost and nobody fails, but a message by which its receiver would come closer to a
# decision arrives last. Nothing that leaves nothing to chance can promise to come to an end there (Fischer, Lynch and
# Paterson, 1985). These nodes toss coins, which nobody foresees. Without them most questions stay open for ever:
#
#   duress run examples/adversary.yaml --set target.coin=false

target:
  kind: ben-or
  nodes: 4
  retry_after: 600ms

workload: {kind: consensus, concurrency: 8, keys: 2, ops_per_key: 8, values: 2}

time: 10s

faults:
  - {at: 200ms, lasts: 9s, adversary: {who: all, by: 30ms}}   # longer than a busy machine keeps a node waiting

limits: {min_available: 50}
