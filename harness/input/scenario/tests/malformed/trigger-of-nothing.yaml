target: paxos
faults:
  - {when: {node: n2}, duration: 1s, kill: one}
