# Voters who may be split, and the coin that ends it. Expected: valid.
#
#   duress run examples/ben-or.yaml
#
# Four nodes agree on 0 or 1, whatever is late, lost or dead. No protocol that leaves nothing to chance can promise to come
# to an end there (Fischer, Lynch and Paterson, 1985). This one tosses a coin when votes are split. Without the coin two
# that are for 0 and two that are for 1 stay so for ever: nothing wrong is decided, but often nothing at all.
#
#   duress run examples/ben-or.yaml --set target.coin=false

target:
  kind: ben-or
  nodes: 4

workload: {kind: consensus, concurrency: 8, keys: 2, ops_per_key: 8, values: 2}

time: 10s

faults:
  - {at: 3s, lasts: 2s, partition: {links: [[n1, n2]]}}
  - {at: 6s, lasts: 1s, crash: n3}

limits: {min_available: 50}
