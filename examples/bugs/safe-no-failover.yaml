# A primary and one backup, without failover. Hunts vary the timeouts and the snapshot interval.
# Expected: valid with every supported workload.
#
#   duress hunt examples/bugs/safe-no-failover.yaml --workload set

target: {kind: primary-backup, failover: none}

faults:
  kinds: [partition, kill, pause, delay, loss, reorder, duplicate, reset, flap, power-loss, slow-disk, crash-loop, full-disk, sync-fails]
  overlap: 3
