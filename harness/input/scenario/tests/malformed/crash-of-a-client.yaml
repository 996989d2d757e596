target: paxos
faults:
  - {at: 1s, lasts: 2s, shutdown: [c1]}
