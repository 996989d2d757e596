target: paxos
faults:
  - {lasts: 1s, crash: one}
