# The nodes of a store restart, compact their logs on slow disks, and lose power meanwhile.
# Expected: valid.
#
#   duress run examples/textbook/compaction.yaml
#
# A snapshot replaces the log atomically. If a node truncates its log first, it has no state until
# the snapshot is durable:
#
#   duress run examples/textbook/compaction.yaml --set target.atomic_compaction=false  # exits with 1

target: {kind: dynamo, nodes: 3, compact_after: 2}

workload: {kind: collections, concurrency: 3, rate: 60}

duration: 4s

faults:
  - {at: 900ms, duration: 2s, slow-disk: {hosts: all, by: 600ms}}
  - {at: 1s, duration: 100ms, kill: all}
  - {at: 2s, duration: 100ms, power-loss: all}
