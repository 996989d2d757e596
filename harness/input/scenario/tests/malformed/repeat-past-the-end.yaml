target: paxos
time: 10s
faults:
  - {at: 1s, every: 3s, times: 4, lasts: 1s, crash: one}
