# Split brain in a bank.
# Expected: invalid (acknowledged transfers are lost), although the total is always correct.
#
#   duress run examples/bank-split-brain.yaml
#
# At 3 s the links n1-n2 and c2-n1 are cut. n2 promotes itself and serves c2, while n1 keeps serving
# c1. When the partition heals, one node's transfers are discarded.
#
# Transfers are atomic, so balances sum to zero on both nodes and the check of the total
# (`bank-overdraft`) passes. `bank-bounds` detects the loss: each balance must reflect all transfers
# acknowledged before the read.
#
# With failover by majority vote, the run is valid:
#
#   duress run examples/bank-split-brain.yaml --set target.failover=vote

target:
  kind: primary-backup
  failover: timeout

workload:
  kind: bank
  rate: 300

duration: 10s

faults:
  - at: 3s
    duration: 4s
    partition:
      links: [[n1, n2], [c2, n1]]
