target: paxos
faults:
  - at: 1s
    sequence:
      - {duration: 1s, pause: one}
      - {at: 3s, duration: 1s, kill: one}
