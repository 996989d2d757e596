target: paxos
faults:
  - {at: 1s, lasts: 1s, power-loss: {who: n1, model: posix}}
  - {at: 3s, lasts: 1s, power-loss: n2}
