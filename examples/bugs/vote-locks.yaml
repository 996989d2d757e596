# Leased locks on a primary and two backups, with delayed clients. Fencing is off, so overlapping
# holders are a violation.
# Expected: valid without a planted bug.
#
#   duress hunt examples/bugs/vote-locks.yaml --bug lock-released-by-stale-holder

target:
  kind: primary-backup
  nodes: 3
  failover: vote
  heartbeat: 15ms
  failover_timeout: 60ms
  attempt_timeout: 100ms
  snapshot_every: 20

clients: 3

workload:
  kind: lock
  concurrency: 6
  locks: 1
  lease: 60ms
  hold: 100ms
  work: 1ms
  fencing: false

duration: 3s

faults:
  kinds: [partition, kill, pause, delay]
  interval: 300ms
  duration: 200ms
  overlap: 2
  delay: 80ms
