# A primary and four backups that vote.
# Hunts draw its timeouts and snapshots. Expected: valid, with every workload that it serves.
#
#   duress hunt examples/bugs/safe-vote.yaml --workload set

target: {kind: primary-backup, nodes: 5, failover: vote}

faults:
  kinds: [partition, crash, pause, delay, loss, reorder, duplicate, reset, flap, power-loss, slow-disk, crash-loop, full-disk, sync-fails]
  overlap: 3
