# Majorities of five nodes.
# Hunts draw its timeouts and snapshots. Expected: valid, with every workload that it serves.
#
#   duress hunt examples/bugs/safe-quorum.yaml --workload set

target: {kind: quorum}

faults:
  kinds: [partition, crash, pause, delay, loss, reorder, duplicate, reset, flap, power-loss, slow-disk, crash-loop, full-disk, sync-fails]
  overlap: 3
