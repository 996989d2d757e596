target: paxos
faults:
  - at: 3s
    crash: one
