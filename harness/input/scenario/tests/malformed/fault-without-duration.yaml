target: paxos
faults:
  - at: 3s
    kill: one
