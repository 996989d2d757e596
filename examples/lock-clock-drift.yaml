# A leased lock under clock drift.
# Expected: invalid (two holders use the resource at once).
#
#   duress run examples/lock-clock-drift.yaml
#   duress run examples/lock-clock-drift.yaml --backend sim
#
# A majority of three nodes grants a 1 s lease, and each node measures it with its own monotonic
# clock. The clocks of n1 and n2 run at double speed, so they grant the lock again after 500 ms. The
# first holder, whose clock is correct, is still using the resource.
#
# The protocol is correct, but its assumption of similar clock rates is violated. Fencing tokens do
# not depend on clocks. If the resource rejects outdated tokens, the run is valid:
#
#   duress run examples/lock-clock-drift.yaml --set workload.fencing=true

target:
  kind: quorum
  nodes: 3

clients: 3

workload:
  kind: lock
  concurrency: 6
  locks: 1
  lease: 1s
  hold: 5s                # long, so that voluntary releases are rare
  work: 200ms
  fencing: false

duration: 8s

faults:
  - at: 2s
    duration: 4s
    clock-rate: {hosts: [n1, n2], by: 2x, clocks: monotonic}
