# Three replicas on five nodes, with R = 1 and W = 3. Hunts vary the timeouts and the snapshot
# interval.
# Expected: valid with every supported workload.
#
#   duress hunt examples/bugs/safe-read-one.yaml --workload set

target: {kind: quorum, replicas: 3, read_quorum: 1, write_quorum: 3}

faults:
  kinds: [partition, kill, pause, delay, loss, reorder, duplicate, reset, flap, power-loss, slow-disk, crash-loop, full-disk, sync-fails]
  overlap: 3
