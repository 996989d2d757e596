# Ricart-Agrawala mutual exclusion.
# Expected: valid.
#
#   duress run examples/ricart-agrawala.yaml
#
# A node needs permission from all other nodes, and Lamport clocks order competing requests. If
# nodes do not advance their clocks to the timestamps that they receive, two nodes can each grant
# the other priority, and both enter the critical section:
#
#   duress run examples/ricart-agrawala.yaml --set target.merge_clocks=false
#
# The algorithm tolerates the delays and the pause below. It assumes that no node fails: one crash
# blocks the lock.

target:
  kind: ricart-agrawala
  nodes: 5

clients: 5

workload:
  kind: lock
  concurrency: 10
  locks: 1
  lease: 2s
  hold: 50ms
  work: 5ms
  fencing: false

duration: 10s

faults:
  - {at: 1s, duration: 3500ms, delay: {grudge: halves, by: 20ms, jitter: 15ms, shape: uniform}}
  - {at: 4s, duration: 500ms, pause: n2}
  - {at: 5s, duration: 4500ms, delay: {grudge: halves, by: 20ms, jitter: 15ms, shape: uniform}}
