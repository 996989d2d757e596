# Redlock: a lock granted by a majority of five independent Redis servers.
# Expected: valid, because the protected resource rejects stale fencing tokens.
#
#   apt-get install redis-server python3
#   duress run examples/systems/redlock.yaml
#
# Redlock itself has no fencing tokens. Without them, a long pause or a server's clock jump leads to two holders:
#
#   duress run examples/systems/redlock.yaml --set workload.fencing=false

target:
  kind: exec
  nodes: 5
  command: [redis-server, --bind, "{address}", --protected-mode, "no", --appendonly, "yes", --appendfsync, always]
  port: 6379
  quorum: 3
  client: {command: [python3, "{here}/redlock.py", "{nodes}"]}

clients: 3
workload: {kind: lock, concurrency: 6, locks: 1, lease: 1s, hold: 5s, work: 200ms, fencing: true}

duration: 20s

faults:
  - {at: 2s, duration: 3s, pause: holder}
  - {at: 7s, duration: 3s, pause: holder}
  - {at: 12s, duration: 4s, clock-jump: {hosts: all, by: 10s}}
