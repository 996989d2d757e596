target: paxos
faults:
  - {at: 1s, every: 2s, lasts: 1s, crash: one}
