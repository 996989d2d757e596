target: paxos
workload:
  kind: lock
  lease: 1s
  work: 800ms
