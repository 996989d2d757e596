target: paxos
time: 30
