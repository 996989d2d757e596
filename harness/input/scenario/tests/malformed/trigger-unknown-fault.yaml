target: paxos
faults:
  - {name: the-cut, at: 1s, lasts: 1s, partition: halves}
  - {when: {ends: the-cute}, lasts: 1s, crash: one}
