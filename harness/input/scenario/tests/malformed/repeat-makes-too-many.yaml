target: paxos
faults:
  - at: 1s
    every: 1ms
    times: 600
    parallel:
      - {duration: 10ms, kill: n1}
      - {duration: 10ms, pause: n2}
