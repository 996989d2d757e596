target: paxos
faults:
  - {at: 1s, lasts: 1s, partition: {grudge: majorities-ring, one_way: true}}
