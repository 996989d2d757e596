target: paxos
faults:
  - {at: 1s, lasts: 4s, sequence: [{lasts: 1s, pause: one}]}
