target: paxos
faults:
  - {when: {node: n2, become: leader}, duration: 1s, kill: one}
