target: paxos
faults:
  - {name: a, when: {ends: b}, duration: 1s, kill: one}
  - {name: b, when: {starts: a}, duration: 1s, pause: one}
