# A node that was written for Maelstrom, unchanged: five of them, on hosts of their own.
# Expected as below: valid.
#
#   duress run examples/maelstrom/broadcast.yaml
#
# Every node must have heard everything in the end. One that tells its neighbours only once forgets those
# that were cut off:
#
#   duress run examples/maelstrom/broadcast.yaml --set target.environment.GOSSIP=once

target:
  kind: maelstrom
  nodes: 5
  command: [python3, "{here}/broadcast.py"]
  environment: {GOSSIP: repeated}
  serves: broadcast             # or lin-kv, g-set, unique-ids, txn-rw-register
  settle: 3s                    # the wait before the final reads; 10s by default

workload: {kind: broadcast, rate: 50}

time: 12s

faults: [partition]
