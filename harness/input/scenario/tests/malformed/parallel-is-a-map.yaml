target: paxos
faults:
  - {at: 1s, parallel: {kill: one}}
