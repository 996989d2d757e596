# The nodes of a store restart, compact their logs while no client can reach them, and lose power.
# Expected: valid.
#
#   duress run examples/textbook/compaction.yaml
#
# A snapshot replaces the log atomically. If a node truncates its log first, it has no durable state
# until its next sync:
#
#   duress run examples/textbook/compaction.yaml --set target.atomic_compaction=false  # exits with 1
#
# Anti-entropy is off, because its messages would cause that sync. A hunt therefore finds replicas
# that stay different.

target: {kind: dynamo, nodes: 3, write_quorum: 3, anti_entropy: false, compact_after: 2}

workload: {kind: collections, concurrency: 3, rate: 60}

duration: 4s

faults:
  - {at: 1s, duration: 2500ms, partition: {links: [{from: [c1, c2], to: all}]}}
  - {at: 1500ms, duration: 100ms, kill: all}
  - {at: 2500ms, duration: 100ms, power-loss: all}
