target: paxos
faults:
  - {at: 3s, duration: 1s, partition: {grudge: majorities-ring, clients: split}}
