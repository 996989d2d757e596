target: paxos
faults: {overlap: 2, keep_majority: true}
