# A primary-backup key-value store in Python, on three nodes. The server contains no Duress code.
# Expected: valid.
#
#   duress run examples/own-program/kv.yaml
#
# Backups forward every request to the primary, n1. If they serve reads locally instead, Duress finds stale reads:
#
#   duress run examples/own-program/kv.yaml --set target.environment.READS=local
#
# To test your own server, change the two commands and the port. See docs/own-system.md.

target:
  kind: exec
  nodes: 3
  command: [python3, "{here}/server.py", "{address}", "{n1}"]
  environment: {READS: primary}
  port: 8000                    # a node is ready when this port accepts connections
  client:
    command: [python3, "{here}/client.py", "{address}"]

workload: {kind: register, concurrency: 6, rate: 300}

duration: 15s

faults: [partition, kill, pause]
