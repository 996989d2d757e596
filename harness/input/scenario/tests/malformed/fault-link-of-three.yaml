target: paxos
faults:
  - {at: 1s, lasts: 1s, partition: {links: [[n1, n2, n3]]}}
