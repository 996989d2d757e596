target: {kind: paxos, nodes: 0}
