target: paxos
time: 10s
faults:
  - {at: 12s, lasts: 1s, crash: one}
