target: paxos
faults:
  - {name: the-cut, at: 1s, duration: 1s, partition: halves}
  - {when: {ends: the-cute}, duration: 1s, kill: one}
