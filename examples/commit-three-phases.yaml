# Three-phase commit, which does not block on a crashed coordinator.
# Expected: valid.
#
#   duress run examples/commit-three-phases.yaml
#
# Transfers span accounts on three nodes. A pre-commit phase informs every participant that all
# voted yes, so the survivors can finish a transaction without its coordinator.
#
# The protocol assumes that an unresponsive node has crashed. In a partition, the two sides can
# decide differently and apply a transfer partially. Two-phase commit blocks instead, and stays
# atomic:
#
#   duress hunt examples/commit-three-phases.yaml --set 'faults=[partition]'
#   duress hunt examples/commit-three-phases.yaml --set 'faults=[partition]' --set target.three_phases=false

target: {kind: two-phase-commit, nodes: 3, three_phases: true}

workload: {kind: bank, concurrency: 6, rate: 200}

duration: 10s

faults: [{at: 1s, times: 4, every: 2s, duration: 1s, kill: minority}]
