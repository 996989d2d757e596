target: &t {kind: paxos}
workload: register
