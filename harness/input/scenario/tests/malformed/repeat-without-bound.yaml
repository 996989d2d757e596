target: paxos
faults:
  - {at: 1s, every: 2s, duration: 1s, kill: one}
