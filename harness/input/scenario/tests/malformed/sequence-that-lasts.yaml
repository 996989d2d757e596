target: paxos
faults:
  - {at: 1s, duration: 4s, sequence: [{duration: 1s, pause: one}]}
