target: {kind: paxos, nodes: five}
