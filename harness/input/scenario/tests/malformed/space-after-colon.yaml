target:
  kind: paxos
  nodes: 3
