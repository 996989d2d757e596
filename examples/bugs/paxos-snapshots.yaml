# Three Paxos nodes with frequent snapshots, and clients that retry after a short timeout.
# Expected: valid without a planted bug.
#
#   duress hunt examples/bugs/paxos-snapshots.yaml --bug client-table-lost-in-snapshot

target:
  kind: paxos
  nodes: 3
  heartbeat: 25ms
  election_timeout: 100ms
  attempt_timeout: 100ms
  snapshot_every: 4

workload:
  kind: register
  concurrency: 10

duration: 3s

faults:
  kinds: [partition, kill, pause, delay]
  interval: 200ms
  duration: 100ms
  overlap: 2
  delay: 150ms
