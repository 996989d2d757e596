# Four disks are lost, one every two seconds.
# Expected: valid.
#
#   duress run examples/textbook/repair.yaml
#   duress run examples/textbook/repair.yaml --set target.kind=erasure
#
# Each loss is repaired before the next. Without repair, they add up:
#
#   duress run examples/textbook/repair.yaml --set target.repair=false  # exits with 1
#   duress run examples/textbook/repair.yaml --set target.repair=false --set target.kind=erasure  # exits with 1

target: {kind: hash-ring, nodes: 6, repair_every: 500ms}

workload: {kind: objects, concurrency: 4, rate: 10}

duration: 9s

faults:
  - {at: 2s, duration: 200ms, wipe: n1}
  - {at: 4s, duration: 200ms, wipe: n2}
  - {at: 6s, duration: 200ms, wipe: n3}
  - {at: 8s, duration: 200ms, wipe: n4}
