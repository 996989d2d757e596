target:
  kind: paxos
  election_timeout: 60ms
