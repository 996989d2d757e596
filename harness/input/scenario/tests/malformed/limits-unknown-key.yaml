target: paxos
limits:
  check_memory: 100
