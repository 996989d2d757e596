target: {kind: paxos, nodes: 1}
faults:
  - {at: 1s, duration: 1s, kill: leader-and-follower}
