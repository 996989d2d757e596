target: paxos
faults:
  - {name: first, at: 1s, lasts: 1s, crash: one}
  - {when: {ends: first, nth: 2}, lasts: 1s, crash: one}
