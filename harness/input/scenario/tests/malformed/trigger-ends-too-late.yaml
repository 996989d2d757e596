target: paxos
duration: 5s
faults:
  - {name: a, at: 1s, duration: 3s, kill: one}
  - {when: {ends: a}, after: 500ms, duration: 2s, pause: one}
