# Paxos Commit: atomic commit that does not block on the coordinator.
# Expected: valid.
#
#   duress run examples/paxos-commit.yaml
#
# Transfers span accounts on three nodes, and three acceptors store the participants' votes. After a
# coordinator crash or a partition, a prepared participant learns the outcome from a majority of
# acceptors. In the same situation two-phase commit blocks, and three-phase commit can lose
# atomicity:
#
#   duress run examples/commit-in-doubt.yaml
#   duress hunt examples/commit-three-phases.yaml --set 'faults=[partition]'
#
# If acceptors lose their state on restart, transfers can be partially applied:
#
#   duress hunt examples/paxos-commit.yaml --set target.durable=false

target: {kind: paxos-commit, nodes: 3, acceptors: 3}

workload: {kind: bank, concurrency: 6, rate: 200}

duration: 14s

faults:
  - {at: 1s, duration: 1s, kill: n1}
  - {at: 3s, duration: 1s, kill: a1}
  - {at: 5s, duration: 1s, partition: {links: [[n1, n2], [n1, n3], [n2, n3]]}}
  - {at: 7s, times: 3, every: 2s, duration: 500ms, kill: all}
