# Two-phase commit with coordinator failures.
# Expected: valid.
#
#   duress run examples/commit-in-doubt.yaml
#
# Transfers span accounts on three nodes. If the coordinator fails between the vote and the
# decision, the prepared participants are in doubt and keep their accounts locked until it recovers.
# Transfers block, but stay atomic.
#
# If participants abort on timeout instead, a hunt finds a partially applied transfer:
#
#   duress hunt examples/commit-in-doubt.yaml --set target.unilateral=true

target:
  kind: two-phase-commit
  nodes: 3

workload: {kind: bank, concurrency: 6}

duration: 12s

faults:
  - {at: 1s, duration: 1s, kill: n1}
  - {at: 3s, duration: 1s, partition: {links: [[n1, n2], [n1, n3]]}}
  - {at: 5s, duration: 1s, kill: n2}
  - {at: 7s, duration: 1s, partition: {links: [[n2, n3]]}}
  - {at: 9s, duration: 1s, pause: n3}
