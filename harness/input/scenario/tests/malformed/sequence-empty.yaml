target: paxos
faults:
  - {at: 1s, sequence: []}
