target: paxos
faults:
  - {at: 1s, times: 3, lasts: 1s, crash: one}
