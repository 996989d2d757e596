# Two generals who win only together, and messengers who get lost. Expected: invalid.
#
#   duress run examples/two-generals.yaml
#
# Whoever has heard all that he was to hear attacks. The last message can be lost, however many there are, and then one
# of them goes alone. More acknowledgements, or more messengers for each, make it rarer, and it is found all the same:
#
#   duress hunt examples/two-generals.yaml --set target.acknowledgements=10
#
# Only a line that loses nothing ends it, if they wait longer than a busy machine keeps them: --set faults=none
# --set target.patience=2s --set target.attempt_timeout=5s

target:
  kind: two-generals
  acknowledgements: 2

workload: {kind: consensus, concurrency: 4, keys: 4, ops_per_key: 4, values: 1000}

time: 10s

faults: [{at: 1s, lasts: 8s, loss: {grudge: halves, share: 20%}}]
