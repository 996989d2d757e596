target: paxos
workload: {kind: register, rate: .nan}
