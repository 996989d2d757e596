target:
  kind: paxos
  nodes:
    count: 5
