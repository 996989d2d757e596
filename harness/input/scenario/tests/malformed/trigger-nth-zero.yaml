target: paxos
faults:
  - {when: {node: n1, becomes: down, nth: 0}, duration: 1s, kill: one}
