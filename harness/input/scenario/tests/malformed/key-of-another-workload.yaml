target: paxos
workload:
  kind: set
  keys: 5
