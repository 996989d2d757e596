target: paxos
faults: [partition, crush]
