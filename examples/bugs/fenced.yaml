# Fenced failover with three nodes. A node must fence an unresponsive peer before continuing without
# it.
# Expected: valid without a planted bug.
#
#   duress hunt examples/bugs/fenced.yaml --bug backup-dropped-without-fencing

target:
  kind: primary-backup
  nodes: 3
  failover: fenced
  heartbeat: 15ms
  failover_timeout: 60ms
  attempt_timeout: 100ms

workload:
  kind: register
  concurrency: 10

duration: 3s

faults:
  kinds: [partition, kill, pause, delay]
  interval: 300ms
  duration: 100ms
  delay: 80ms
