target: paxos
faults:
  - {name: a, when: {ends: b}, lasts: 1s, crash: one}
  - {name: b, when: {starts: a}, lasts: 1s, pause: one}
