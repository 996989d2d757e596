# A primary, two backups, and an oracle that says who leads.
# Hunts draw its timeouts and snapshots. Expected: valid, with every workload that it serves.
#
#   duress hunt examples/bugs/safe-oracle.yaml --workload set

target: {kind: primary-backup, nodes: 3, failover: oracle}

faults:
  kinds: [partition, crash, pause, delay, loss, reorder, duplicate, reset, flap, power-loss, slow-disk, crash-loop, full-disk, sync-fails]
  overlap: 3
