target: paxos
faults:
  - {at: 1s, every: 10ms, times: 1001, duration: 1s, kill: one}
