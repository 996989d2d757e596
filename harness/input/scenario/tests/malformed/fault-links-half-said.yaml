target: paxos
faults:
  - {at: 1s, lasts: 1s, partition: {links: [{from: primary}]}}
