target: paxos
faults:
  - {name: a, at: 1s, lasts: 1s, crash: one}
  - {name: a, at: 3s, lasts: 1s, crash: one}
