target: paxos
workload: {kind: register, rate: inf}
