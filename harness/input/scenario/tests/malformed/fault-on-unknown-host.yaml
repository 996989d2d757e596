target: {kind: paxos, nodes: 3}
faults:
  - at: 3s
    duration: 2s
    partition: {links: [[n1, n2], [c1, n4]]}
