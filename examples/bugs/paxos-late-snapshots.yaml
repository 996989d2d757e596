# Three Paxos nodes with frequent snapshots and slow links, so that lagging nodes receive outdated
# snapshots.
# Expected: valid without a planted bug.
#
#   duress hunt examples/bugs/paxos-late-snapshots.yaml --bug commit-index-regresses

target:
  kind: paxos
  nodes: 3
  heartbeat: 25ms
  election_timeout: 100ms
  attempt_timeout: 100ms
  snapshot_every: 2

workload:
  kind: register
  concurrency: 10

duration: 3s

faults:
  kinds: {delay: 3, partition: 1}
  interval: 200ms
  duration: 150ms
  overlap: 3
  delay: 60ms
  grudges: [single-link, random-asymmetric, isolate-one]
