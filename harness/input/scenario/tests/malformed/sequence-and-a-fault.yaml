target: paxos
faults:
  - {at: 1s, duration: 1s, kill: one, sequence: [{duration: 1s, pause: one}]}
