target: paxos
faults:
  - {when: {node: c1, becomes: down}, lasts: 1s, crash: one}
