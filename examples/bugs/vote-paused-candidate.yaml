# Failover by vote with three nodes. After a restart, n3 wins a pre-vote and is paused before the
# second reply arrives. It resumes after the other nodes have elected a primary.
# Expected: no violation without a planted bug. A trigger then fires in few runs, so a hunt is unknown.
#
#   duress hunt examples/bugs/vote-paused-candidate.yaml --bug pre-vote-counted-as-vote

target:
  kind: primary-backup
  nodes: 3
  failover: vote
  heartbeat: 20ms
  attempt_timeout: 100ms
  failover_timeout: 200ms

workload:
  kind: register
  concurrency: 10

duration: 2s

faults:
  - {at: 500ms, duration: 20ms, kill: all}
  - {when: {node: n3, becomes: candidate}, duration: 800ms, pause: n3}
