target: paxos
faults:
  - {when: {node: n2, become: primary}, lasts: 1s, crash: one}
