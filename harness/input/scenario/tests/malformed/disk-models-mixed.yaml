target: paxos
faults:
  - {at: 1s, duration: 1s, power-loss: {hosts: n1, model: posix}}
  - {at: 3s, duration: 1s, power-loss: n2}
