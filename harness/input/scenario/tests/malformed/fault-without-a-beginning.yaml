target: paxos
faults:
  - {duration: 1s, kill: one}
