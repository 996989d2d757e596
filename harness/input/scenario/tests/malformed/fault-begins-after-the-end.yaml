target: paxos
duration: 10s
faults:
  - {at: 12s, duration: 1s, kill: one}
