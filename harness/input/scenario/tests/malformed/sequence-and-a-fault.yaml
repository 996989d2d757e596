target: paxos
faults:
  - {at: 1s, lasts: 1s, crash: one, sequence: [{lasts: 1s, pause: one}]}
