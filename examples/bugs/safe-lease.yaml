# Three Paxos nodes with lease reads. Hunts vary the timeouts and the snapshot interval.
# Expected: valid with every supported workload.
#
#   duress hunt examples/bugs/safe-lease.yaml --workload set

target: {kind: paxos, nodes: 3, reads: lease}

faults:
  kinds: [partition, kill, pause, delay, loss, reorder, duplicate, reset, flap, power-loss, slow-disk, crash-loop, full-disk, sync-fails]
  overlap: 3
