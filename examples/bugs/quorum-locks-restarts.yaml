# Quorum locks on three nodes that restart while the lock is held. Fencing is off, so overlapping
# holders are a violation.
# Expected: valid without a planted bug.
#
#   duress hunt examples/bugs/quorum-locks-restarts.yaml --bug lock-lease-forgotten-on-restart

target:
  kind: quorum
  nodes: 3
  request_timeout: 150ms
  attempt_timeout: 300ms
  snapshot_every: 64

clients: 3

workload:
  kind: lock
  concurrency: 6
  locks: 1
  lease: 400ms
  hold: 100ms
  work: 1ms
  fencing: false

duration: 3s

faults:
  kinds: [kill]
  interval: 200ms
  duration: 60ms
  overlap: 2
  kill: [majority, all]
