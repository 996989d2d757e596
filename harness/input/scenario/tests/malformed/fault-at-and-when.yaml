target: paxos
faults:
  - {at: 2s, when: {node: n2, becomes: leader}, duration: 1s, kill: one}
