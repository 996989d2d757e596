target:
  kind: paxos
  nodes: 1000000000
