# Two validators, with a fifth of the stake, propose and support conflicting blocks.
# Expected: valid.
#
#   duress run examples/textbook/slashing.yaml
#
# A leader that sees two votes of one validator for one slot publishes them, and the block that
# carries this evidence takes the validator's stake. Without slashing, the attack costs nothing:
#
#   duress run examples/textbook/slashing.yaml --set target.slashing=false  # exits with 1

target: {kind: proof-of-stake, nodes: 5, attackers: 2}

workload: {kind: payments, concurrency: 10}

duration: 5s

faults: none
