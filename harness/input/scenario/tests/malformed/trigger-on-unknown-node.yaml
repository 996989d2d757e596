target: paxos
faults:
  - {when: {node: n9, becomes: down}, lasts: 1s, crash: one}
