target: paxos
faults:
  - {when: {starts: []}, duration: 1s, kill: one}
