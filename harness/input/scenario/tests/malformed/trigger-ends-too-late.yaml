target: paxos
time: 5s
faults:
  - {name: a, at: 1s, lasts: 3s, crash: one}
  - {when: {ends: a}, after: 500ms, lasts: 2s, pause: one}
