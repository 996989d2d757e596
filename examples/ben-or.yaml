# Ben-Or's randomized consensus.
# Expected: valid.
#
#   duress run examples/ben-or.yaml
#
# Four nodes agree on 0 or 1 despite a partition and a crash. No deterministic protocol can
# guarantee termination in an asynchronous network (Fischer, Lynch and Paterson, 1985), so nodes
# flip a coin when the vote is split. Without the coin the protocol stays safe, but a 2-2 tie is
# never broken:
#
#   duress run examples/ben-or.yaml --set target.coin=false

target:
  kind: ben-or
  nodes: 4

workload: {kind: consensus, concurrency: 8, keys: 2, ops_per_key: 8, values: 2}

duration: 10s

faults:
  - {at: 3s, duration: 2s, partition: {links: [[n1, n2]]}}
  - {at: 6s, duration: 1s, kill: n3}

limits: {min_available: 50}
