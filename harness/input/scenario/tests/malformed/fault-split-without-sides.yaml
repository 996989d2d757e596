target: paxos
faults:
  - {at: 3s, lasts: 1s, partition: {grudge: majorities-ring, clients: split}}
