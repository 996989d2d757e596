target: paxos
time: -5s
