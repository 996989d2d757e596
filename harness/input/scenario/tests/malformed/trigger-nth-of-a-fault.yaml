target: paxos
faults:
  - {name: first, at: 1s, duration: 1s, kill: one}
  - {when: {ends: first, nth: 2}, duration: 1s, kill: one}
