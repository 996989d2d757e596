target: paxos
faults:
  - {name: the first one, at: 1s, duration: 1s, kill: one}
