target: paxos
faults:
  - {at: 1s, duration: 1s, partition: halves}
  - {when: {starts: cut}, duration: 1s, kill: one}
