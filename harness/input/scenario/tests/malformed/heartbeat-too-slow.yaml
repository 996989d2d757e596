target:
  kind: paxos
  heartbeat: 200ms
