target: paxos
faults:
  - {when: {node: n2}, lasts: 1s, crash: one}
