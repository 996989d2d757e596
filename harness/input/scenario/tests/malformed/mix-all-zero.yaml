target: paxos
workload:
  mix: {read: 0, write: 0, cas: 0}
