# An unmodified Maelstrom broadcast node, on five hosts.
# Expected: valid.
#
#   duress run examples/maelstrom/broadcast.yaml
#
# Every node must eventually receive every message. Without retries, messages sent during a partition are lost:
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

duration: 12s

faults: [partition]
