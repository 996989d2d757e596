target: paxos
time: 3 weeks
