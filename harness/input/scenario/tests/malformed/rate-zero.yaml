target: paxos
workload: {kind: register, rate: 0}
