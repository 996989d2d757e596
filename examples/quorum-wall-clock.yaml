# Last-write-wins under clock skew.
# Expected: invalid (acknowledged writes are lost).
#
#   duress run examples/quorum-wall-clock.yaml
#   duress run examples/quorum-wall-clock.yaml --backend sim
#
# Three replicas order writes by the coordinator's wall clock, which saves a round trip. n1's clock
# then jumps two seconds ahead. Later writes through n2 and n3 are acknowledged, but have lower
# timestamps than n1's writes and are never read. No node crashes, no message is lost, and no client
# sees an error.
#
# With logical timestamps, the run is valid:
#
#   duress run examples/quorum-wall-clock.yaml --set target.timestamps=logical

target:
  kind: quorum
  nodes: 3
  timestamps: wall

clients: 3

workload:
  kind: register
  concurrency: 9
  rate: 300
  keys: 5
  mix: {read: 50, write: 50}

duration: 8s

faults:
  - at: 2s
    duration: 4s
    clock-jump: {hosts: n1, by: 2s}
