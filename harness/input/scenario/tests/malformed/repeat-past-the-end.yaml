target: paxos
duration: 10s
faults:
  - {at: 1s, every: 3s, times: 4, duration: 1s, kill: one}
