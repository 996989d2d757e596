target: paxos
faults:
  - {at: 3s, lasts: 1s, partiton: halves}
