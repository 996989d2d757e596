target: paxos
faults:
  - {at: 3s, duration: 1s, kill: one}
  - partition
