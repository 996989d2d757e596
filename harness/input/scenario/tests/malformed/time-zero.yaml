target: paxos
time: 0s
