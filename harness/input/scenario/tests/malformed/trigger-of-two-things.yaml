target: paxos
faults:
  - {when: {becomes: primary, operations: 5}, lasts: 1s, crash: one}
