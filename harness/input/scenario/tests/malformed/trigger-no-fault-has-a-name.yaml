target: paxos
faults:
  - {at: 1s, lasts: 1s, partition: halves}
  - {when: {starts: cut}, lasts: 1s, crash: one}
