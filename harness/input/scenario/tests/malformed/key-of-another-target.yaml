target:
  kind: paxos
  read_quorum: 3
