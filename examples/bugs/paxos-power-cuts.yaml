# Three Paxos nodes under power losses and slow disks. A node must sync its state before replying.
# Expected: valid without a planted bug.
#
#   duress hunt examples/bugs/paxos-power-cuts.yaml --bug ack-before-durable

target:
  kind: paxos
  nodes: 3
  heartbeat: 25ms
  election_timeout: 100ms
  attempt_timeout: 100ms
  snapshot_every: 50

workload:
  kind: register
  concurrency: 10

duration: 3s

faults:
  kinds: [kill, partition]
  interval: 300ms
  duration: 100ms
  overlap: 2
  kill: [one, minority, leader, majority, all]
