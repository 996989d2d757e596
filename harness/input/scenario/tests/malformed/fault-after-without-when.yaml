target: paxos
faults:
  - {at: 2s, after: 300ms, duration: 1s, kill: one}
