target: {kind: paxos, nodes: 2.5}
