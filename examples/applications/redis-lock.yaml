# redis-py's lock, which has no fencing tokens. Can it be taken again after every fault?
# Expected: valid. With redis==2.10.5, the lock sets its expiry in a second command, so a fault between the two leaves it
# taken for ever: https://github.com/redis/redis-py/issues/818
#
#   pip install redis
#   duress hunt examples/applications/redis-lock.yaml --backend sim
target:
  kind: exec
  nodes: 1
  command: [redis-server, --protected-mode, "no", --appendonly, "yes", --appendfsync, always]
  port: 6379
  client: {command: [python3, "{here}/redis_lock.py", "{address}"]}
workload: {kind: lock, concurrency: 3, fencing: false, hold: 400ms}
duration: 10s
