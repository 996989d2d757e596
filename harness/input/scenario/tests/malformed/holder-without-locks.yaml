target: paxos
faults:
  - {at: 1s, lasts: 2s, pause: holder}
