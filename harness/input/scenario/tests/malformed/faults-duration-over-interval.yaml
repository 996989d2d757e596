target: paxos
faults:
  kinds: [crash]
  interval: 2s
  duration: 5s
