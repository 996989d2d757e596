target: paxos
faults:
  - {at: 3s, duration: 1s, partiton: halves}
