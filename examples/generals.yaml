# Four generals, one of whom lies. Expected: valid.
#
#   duress run examples/generals.yaml
#
# One gives an order, the others tell each other what they have heard, and all do the same. The fourth tells half of them
# something else. Three that are loyal see through it; two don't, for a liar's word stands against another's:
#
#   duress run examples/generals.yaml --set target.nodes=3
#
# Unless messages are signed, so that nobody can change what others said:
#
#   duress run examples/generals.yaml --set target.nodes=3 --set target.signed=true
#
# It takes one round more than there are liars. With one round it fails again: add --set target.rounds=1

target:
  kind: generals
  nodes: 4
  traitors: 1
  # Who is late by a round counts as a liar, and a busy machine keeps a process waiting for tenths of a second.
  round: 400ms
  attempt_timeout: 4s

workload: {kind: consensus, concurrency: 6, keys: 6, ops_per_key: 6, values: 1000}

time: 8s

faults: none
