target: paxos
faults:
  - {when: primary, lasts: 1s, crash: one}
