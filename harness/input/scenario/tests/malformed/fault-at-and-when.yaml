target: paxos
faults:
  - {at: 2s, when: {node: n2, becomes: primary}, lasts: 1s, crash: one}
