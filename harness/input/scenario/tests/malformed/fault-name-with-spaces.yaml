target: paxos
faults:
  - {name: the first one, at: 1s, lasts: 1s, crash: one}
