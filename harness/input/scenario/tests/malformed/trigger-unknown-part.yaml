target: paxos
faults:
  - {when: {node: n2, becomes: leeder}, duration: 1s, kill: one}
