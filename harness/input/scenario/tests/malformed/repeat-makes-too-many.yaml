target: paxos
faults:
  - at: 1s
    every: 1ms
    times: 600
    parallel:
      - {lasts: 10ms, crash: n1}
      - {lasts: 10ms, pause: n2}
