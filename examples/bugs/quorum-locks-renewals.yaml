# Quorum locks whose renewals lengthen the lease, on three nodes that restart while the lock is
# held. Fencing is off, so overlapping holders are a violation.
# Expected: valid without a planted bug.
#
#   duress hunt examples/bugs/quorum-locks-renewals.yaml --bug longer-renewal-not-written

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
  lease: 60ms
  renewal: 600ms
  hold: 400ms
  work: 1ms
  fencing: false

duration: 3s

faults:
  kinds: [kill, partition]
  interval: 200ms
  duration: 60ms
  overlap: 2
  kill: [majority, all]
