target: paxos
time: 10s
faults:
  - {at: 2s, lasts: 3s, crash: one}
  - {at: 8s, lasts: 3s, pause: one}
