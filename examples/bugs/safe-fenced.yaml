# A primary and one backup, with fenced failover. Hunts vary the timeouts and the snapshot interval.
# Expected: valid with every supported workload.
#
#   duress hunt examples/bugs/safe-fenced.yaml --workload set

target: {kind: primary-backup, nodes: 2, failover: fenced}

faults:
  kinds: [partition, kill, pause, delay, loss, reorder, duplicate, reset, flap, power-loss, slow-disk, crash-loop, full-disk, sync-fails]
  overlap: 3
