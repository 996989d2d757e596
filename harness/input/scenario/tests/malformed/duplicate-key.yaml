target: paxos
time: 10s
workload: register
time: 20s
