target: paxos
workload:
  mix: {read: -1}
