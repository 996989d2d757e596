target: paxos
faults:
  - {when: {node: n9, becomes: down}, duration: 1s, kill: one}
