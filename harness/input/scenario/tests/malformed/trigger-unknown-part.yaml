target: paxos
faults:
  - {when: {node: n2, becomes: leeder}, lasts: 1s, crash: one}
