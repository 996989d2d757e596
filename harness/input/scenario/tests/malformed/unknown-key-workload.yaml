target: paxos
workload:
  kind: register
  concurency: 10
