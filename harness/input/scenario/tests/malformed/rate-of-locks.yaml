target: paxos
workload: {kind: lock, rate: 100}
