# Five Paxos nodes. Hunts vary the timeouts and the snapshot interval.
# Expected: valid with every supported workload.
#
#   duress hunt examples/bugs/safe-paxos.yaml --workload set

target: {kind: paxos}

faults:
  kinds: [partition, kill, pause, delay, loss, reorder, duplicate, reset, flap, power-loss, slow-disk, crash-loop, full-disk, sync-fails]
  overlap: 3
