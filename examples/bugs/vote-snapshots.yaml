# A primary and two backups that repeatedly restart from snapshots, and clients that retry after a
# short timeout.
# Expected: valid without a planted bug. A few seeds are unknown, because no leader is elected in time for a fault.
#
#   duress hunt examples/bugs/vote-snapshots.yaml --bug client-table-lost-in-snapshot

target:
  kind: primary-backup
  nodes: 3
  failover: vote
  heartbeat: 30ms
  failover_timeout: 120ms
  attempt_timeout: 50ms
  snapshot_every: 64

workload:
  kind: register
  concurrency: 10
  keys: 2
  mix: {read: 20, write: 60, cas: 20}

duration: 4s

faults:
  kinds: [kill]
  interval: 200ms
  duration: 60ms
  overlap: 2
  kill: [leader, majority, all]
