# A token-ring node pauses while its client holds the lock.
# Expected: invalid (two holders).
#
#   duress run examples/ring-pause.yaml
#
# The node with the token grants a 1 s lease and then pauses. The other nodes time out, regenerate
# the token and grant the lock again, although the first client's lease is still valid.
#
# The new token has a higher epoch, and a majority confirms the epoch before each grant, so fencing
# tokens always increase. If the resource rejects outdated tokens, the run is valid:
#
#   duress run examples/ring-pause.yaml --set workload.fencing=true

target:
  kind: ring
  nodes: 3
  regenerate_after: 200ms

clients: 3

workload:
  kind: lock
  concurrency: 6
  locks: 1
  lease: 1s
  hold: 1500ms
  work: 50ms
  fencing: false

duration: 14s

faults:                   # repeated so that a pause is likely to hit the node with the token
  - {at: 1s, every: 1250ms, times: 10, duration: 750ms, pause: one}
