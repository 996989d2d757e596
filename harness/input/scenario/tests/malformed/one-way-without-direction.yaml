target: paxos
faults:
  - {at: 1s, duration: 1s, partition: {grudge: majorities-ring, one_way: true}}
