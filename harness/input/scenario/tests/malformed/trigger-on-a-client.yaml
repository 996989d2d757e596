target: paxos
faults:
  - {when: {node: c1, becomes: down}, duration: 1s, kill: one}
