target: paxos
faults:
  - {when: {starts: []}, lasts: 1s, crash: one}
