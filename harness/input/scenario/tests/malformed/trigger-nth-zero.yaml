target: paxos
faults:
  - {when: {node: n1, becomes: down, nth: 0}, lasts: 1s, crash: one}
