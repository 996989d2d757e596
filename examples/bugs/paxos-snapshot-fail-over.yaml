# Strong snapshot isolation on three Paxos nodes, with failovers during transactions.
# Expected: valid without a planted bug.
#
#   duress hunt examples/bugs/paxos-snapshot-fail-over.yaml --bug stale-snapshot-after-fail-over

target:
  kind: paxos
  nodes: 3
  isolation: snapshot
  heartbeat: 25ms
  election_timeout: 100ms
  attempt_timeout: 100ms

workload:
  kind: list-append
  concurrency: 10

duration: 4s

faults:
  kinds: [partition, kill, pause]
  interval: 400ms
  duration: 200ms
