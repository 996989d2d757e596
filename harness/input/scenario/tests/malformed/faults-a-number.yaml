target: paxos
faults: 3
