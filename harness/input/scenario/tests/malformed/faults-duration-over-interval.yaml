target: paxos
faults:
  kinds: [kill]
  interval: 2s
  duration: 5s
