target: paxos
workload: elevator
