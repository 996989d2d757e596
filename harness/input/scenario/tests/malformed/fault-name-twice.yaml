target: paxos
faults:
  - {name: a, at: 1s, duration: 1s, kill: one}
  - {name: a, at: 3s, duration: 1s, kill: one}
