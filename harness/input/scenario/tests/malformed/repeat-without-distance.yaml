target: paxos
faults:
  - {at: 1s, times: 3, duration: 1s, kill: one}
