target:
  kind: paxos
