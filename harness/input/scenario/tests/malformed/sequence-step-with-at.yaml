target: paxos
faults:
  - at: 1s
    sequence:
      - {lasts: 1s, pause: one}
      - {at: 3s, lasts: 1s, crash: one}
