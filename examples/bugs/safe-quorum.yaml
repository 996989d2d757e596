# Majority quorums on five nodes. Hunts vary the timeouts and the snapshot interval.
# Expected: valid with every supported workload.
#
#   duress hunt examples/bugs/safe-quorum.yaml --workload set

target: {kind: quorum}

faults:
  kinds: [partition, kill, pause, delay, loss, reorder, duplicate, reset, flap, power-loss, slow-disk, crash-loop, full-disk, sync-fails]
  overlap: 3
