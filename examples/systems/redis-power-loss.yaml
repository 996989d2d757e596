# A single Redis server with an append-only file, under power loss.
# Expected: invalid. With `appendfsync everysec`, the default, Redis acknowledges writes before it syncs them.
#
#   apt-get install redis-server
#   duress run examples/systems/redis-power-loss.yaml
#
# `appendfsync always` loses nothing. The simulator loses the same writes in every run of a seed:
#
#   duress run examples/systems/redis-power-loss.yaml --set target.environment.FSYNC=always
#   duress run examples/systems/redis-power-loss.yaml --backend sim --seed 1

target:
  kind: exec
  nodes: 1
  command: [sh, -c, "exec redis-server --bind {address} --protected-mode no --appendonly yes --appendfsync $FSYNC"]
  environment: {FSYNC: everysec}
  port: 6379
  client:
    redis: {add: "SADD all {value}", read: SMEMBERS all, write: "SET {key} {value}"}      # probes use `write`

workload: {kind: set, rate: 50}

duration: 5s

faults:
  - {at: 1500ms, duration: 500ms, power-loss: n1}
  - {at: 3700ms, duration: 500ms, power-loss: n1}
