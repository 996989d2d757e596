target: paxos
duration: 10s
faults:
  - {at: 2s, duration: 3s, kill: one}
  - {at: 8s, duration: 3s, pause: one}
