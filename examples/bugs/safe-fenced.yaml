# A primary and a backup that shuts it off before it takes over.
# Hunts draw its timeouts and snapshots. Expected: valid, with every workload that it serves.
#
#   duress hunt examples/bugs/safe-fenced.yaml --workload set

target: {kind: primary-backup, nodes: 2, failover: fenced}

faults:
  kinds: [partition, crash, pause, delay, loss, reorder, duplicate, reset, flap, power-loss, slow-disk, crash-loop, full-disk, sync-fails]
  overlap: 3
