target:
  kind: paxos
  nod