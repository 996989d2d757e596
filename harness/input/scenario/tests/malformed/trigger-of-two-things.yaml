target: paxos
faults:
  - {when: {becomes: leader, operations: 5}, duration: 1s, kill: one}
