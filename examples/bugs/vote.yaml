# A primary and two backups with majority votes for failovers and writes, under slow disks, power
# losses and client retries.
# Expected: valid without a planted bug.
#
#   duress hunt examples/bugs/vote.yaml --bug promotion-without-catch-up

target:
  kind: primary-backup
  nodes: 3
  failover: vote
  heartbeat: 15ms
  failover_timeout: 60ms
  attempt_timeout: 100ms
  snapshot_every: 64

workload:
  kind: register
  concurrency: 10

duration: 3s

faults:
  kinds: [partition, kill, pause, delay]
  interval: 200ms
  duration: 100ms
  overlap: 2
  delay: 80ms
