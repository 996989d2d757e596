# A primary and two backups under power losses and slow disks. A node must sync its state before
# replying.
# Expected: valid without a planted bug.
#
#   duress hunt examples/bugs/vote-power-cuts.yaml --bug leader-counts-itself-before-durable

target:
  kind: primary-backup
  nodes: 3
  failover: vote
  heartbeat: 30ms
  failover_timeout: 120ms
  attempt_timeout: 240ms
  snapshot_every: 64

workload:
  kind: register
  concurrency: 10

duration: 4s

faults:
  kinds: [kill, partition]
  interval: 300ms
  duration: 100ms
  overlap: 2
  kill: [one, minority, leader, majority, all]
