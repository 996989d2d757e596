# A primary and four backups, with failover by majority vote. Hunts vary the timeouts and the
# snapshot interval.
# Expected: valid with every supported workload.
#
#   duress hunt examples/bugs/safe-vote.yaml --workload set

target: {kind: primary-backup, nodes: 5, failover: vote}

faults:
  kinds: [partition, kill, pause, delay, loss, reorder, duplicate, reset, flap, power-loss, slow-disk, crash-loop, full-disk, sync-fails]
  overlap: 3
