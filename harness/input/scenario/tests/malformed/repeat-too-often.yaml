target: paxos
faults:
  - {at: 1s, every: 10ms, times: 1001, lasts: 1s, crash: one}
