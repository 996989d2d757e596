target: paxos
duration: 10s
workload: register
duration: 20s
