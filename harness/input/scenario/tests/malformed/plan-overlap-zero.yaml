target: paxos
faults: {overlap: 0}
