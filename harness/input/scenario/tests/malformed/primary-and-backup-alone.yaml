target: {kind: paxos, nodes: 1}
faults:
  - {at: 1s, lasts: 1s, crash: primary-and-backup}
