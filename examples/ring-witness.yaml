# A two-node token ring with a voting witness.
# Expected: valid.
#
#   duress run examples/ring-witness.yaml
#
# After n1 is killed, n2 needs a majority to regenerate the token, and the witness w1 provides the
# second vote. A witness never holds the token or serves clients.
#
# Without a witness, the lock is unavailable while n1 is down, which violates `min_available`:
#
#   duress run examples/ring-witness.yaml --set target.witnesses=0 --set faults.1.pause=n2
#
# The second fault pauses the `witnesses` group, which is harmless while both nodes are up.

target:
  kind: ring
  nodes: 2
  witnesses: 1

workload:
  kind: lock
  fencing: true

duration: 14s

faults:
  - {at: 2s, duration: 7s, kill: n1}
  - {at: 11s, duration: 1s, pause: witnesses}

limits:
  min_available: 50
