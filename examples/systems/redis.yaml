# Redis with Sentinel: three nodes, each running a server and a sentinel.
# Expected: invalid. Replication is asynchronous, so a failover loses acknowledged writes.
#
#   apt-get install redis-server
#   duress run examples/systems/redis.yaml
#
# The partition starts at 11 s because sentinels discover replicas every 10 s. It separates the master, n1, from
# the other nodes but not from its clients. n2 and n3 elect a new master, and n1 discards its unreplicated writes
# when it rejoins. `min-replicas-to-write` reduces the loss but does not prevent it:
#
#   duress run examples/systems/redis.yaml --set target.environment.REPLICAS=1

target:
  kind: exec
  nodes: 3
  command: [sh, -c, "redis-server {files}/sentinel.conf --sentinel & exec redis-server --bind {address} --protected-mode no --appendonly yes --min-replicas-max-lag 1 --min-replicas-to-write $REPLICAS"]
  environment: {REPLICAS: 0}
  port: 6379
  files:
    sentinel.conf: |
      bind {address}
      sentinel monitor main {n1} 6379 2
      sentinel down-after-milliseconds main 1000
      sentinel failover-timeout main 1000
  setup:
    - {run: [redis-cli, -h, "{n2}", replicaof, "{n1}", "6379"]}
    - {run: [redis-cli, -h, "{n3}", replicaof, "{n1}", "6379"]}
  client: {command: [python3, "{here}/redis.py", "{address}"]}

workload: {kind: set, rate: 200}

duration: 20s

faults: [{at: 11s, duration: 6s, partition: {links: [[n1, n2], [n1, n3]]}}]
