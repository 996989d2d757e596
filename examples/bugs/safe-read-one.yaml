# Three replicas among five nodes, all written and one read.
# Hunts draw its timeouts and snapshots. Expected: valid, with every workload that it serves.
#
#   duress hunt examples/bugs/safe-read-one.yaml --workload set

target: {kind: quorum, replicas: 3, read_quorum: 1, write_quorum: 3}

faults:
  kinds: [partition, crash, pause, delay, loss, reorder, duplicate, reset, flap, power-loss, slow-disk, crash-loop, full-disk, sync-fails]
  overlap: 3
