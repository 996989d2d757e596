target:
    kind: paxos
  nodes: 5
