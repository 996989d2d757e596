# A primary, two backups and a witness that approves failovers. Hunts vary the timeouts and the
# snapshot interval.
# Expected: valid with every supported workload.
#
#   duress hunt examples/bugs/safe-oracle.yaml --workload set

target: {kind: primary-backup, nodes: 3, failover: oracle}

faults:
  kinds: [partition, kill, pause, delay, loss, reorder, duplicate, reset, flap, power-loss, slow-disk, crash-loop, full-disk, sync-fails]
  overlap: 3
