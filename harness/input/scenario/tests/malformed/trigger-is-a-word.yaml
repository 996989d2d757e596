target: paxos
faults:
  - {when: leader, duration: 1s, kill: one}
