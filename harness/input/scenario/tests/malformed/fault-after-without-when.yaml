target: paxos
faults:
  - {at: 2s, after: 300ms, lasts: 1s, crash: one}
