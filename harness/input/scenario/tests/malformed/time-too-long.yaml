target: paxos
time: 9999h
