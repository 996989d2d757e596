# A central lock coordinator restarts while a client holds the lock.
# Expected: valid.
#
#   duress run examples/coordinator-restart.yaml
#
# n1 grants the lock to one client at a time, at a cost of three messages. After a crash it recovers
# the holder from disk and waits for that lease to expire.
#
# Without durable state, n1 restarts with an empty queue and grants the lock to a second client:
#
#   duress run examples/coordinator-restart.yaml --set target.durable=false

target:
  kind: coordinator
  nodes: 3

clients: 3

workload:
  kind: lock
  concurrency: 6
  locks: 1
  lease: 1s
  hold: 800ms
  work: 20ms
  fencing: false

duration: 12s

faults:
  - {at: 1500ms, duration: 100ms, kill: n1, times: 5, every: 2s}
