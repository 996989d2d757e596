target: paxos
faults:
  - {at: 1s, duration: 2s, pause: holder}
