target: paxos
faults: [clock-skew]
