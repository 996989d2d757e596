# Leaderless registers on three replicas, with majority reads and writes.
# Expected: valid without a planted bug.
#
#   duress hunt examples/bugs/quorum.yaml --bug tie-broken-by-arrival

target:
  kind: quorum
  nodes: 3
  request_timeout: 150ms
  attempt_timeout: 300ms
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
