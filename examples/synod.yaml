# Single-decree Paxos with two proposers, three acceptors and a learner.
# Expected: valid.
#
#   duress run examples/synod.yaml
#
# An acceptor is killed, then all nodes, then the learner, while clients keep proposing values for
# the same keys. Acceptors sync their state before replying, so decisions never change.
#
# Without durable state, restarted acceptors can decide a second value:
#
#   duress run examples/synod.yaml --set target.durable=false

target:
  kind: synod
  nodes: 2
  acceptors: 3
  learners: 1

workload: {kind: consensus, concurrency: 4, rate: 50, keys: 4, ops_per_key: 1000, values: 1000}

duration: 10s

faults:
  - {at: 2s, duration: 1s, kill: a1}
  - {at: 5s, duration: 500ms, kill: all}
  - {at: 8s, duration: 1s, kill: l1}
