target: paxos
faults:
  - {at: 1s, parallel: {crash: one}}
