target: paxos
faults:
  - {at: 3s, duration: 1s, delay: {grudge: halves}}
