# Strong snapshot isolation on three Paxos nodes. Transactions abort on write conflicts. Load alone
# exposes the bug.
# Expected: valid without a planted bug.
#
#   duress hunt examples/bugs/paxos-snapshot-isolation.yaml --bug lost-update-at-retry

target:
  kind: paxos
  nodes: 3
  isolation: snapshot

workload:
  kind: list-append
  concurrency: 8

duration: 2s
