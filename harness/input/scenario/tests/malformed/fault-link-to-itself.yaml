target: paxos
faults:
  - {at: 1s, duration: 1s, partition: {links: [[n1, n1]]}}
