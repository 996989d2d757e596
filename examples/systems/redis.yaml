# Redis with Sentinel: three nodes, each running a server and a sentinel.
# Expected: invalid. Replication is asynchronous, so a failover loses acknowledged writes.
#
#   apt-get install redis-server
#   duress run examples/systems/redis.yaml
#
# The partition separates the master, n1, from the other nodes but not from its clients. n2 and n3 elect a new master,
# and n1 discards its unreplicated writes when it rejoins. `min-replicas-to-write` reduces the loss but does not
# prevent it. A hunt finds the loss without the script:
#
#   duress run examples/systems/redis.yaml --set target.environment.REPLICAS=1
#   duress hunt examples/systems/redis.yaml --faults partition,kill,pause

target:
  kind: exec
  nodes: 3
  command: [sh, -c, "redis-server {files}/sentinel.conf --sentinel & exec redis-server {files}/redis.conf --min-replicas-to-write $REPLICAS"]
  environment: {REPLICAS: 0}
  port: 6379
  files:
    redis.conf: |
      bind {address}
      protected-mode no
      appendonly yes
      min-replicas-max-lag 1
      repl-diskless-sync-delay 0
    # Without `known-replica`, the sentinels need 10 s to discover the replicas.
    sentinel.conf: |
      bind {address}
      sentinel monitor main {n1} 6379 2
      sentinel down-after-milliseconds main 1000
      sentinel failover-timeout main 1000
      sentinel known-replica main {n2} 6379
      sentinel known-replica main {n3} 6379
  setup:
    - {on: n2, redis: "REPLICAOF {n1} 6379"}
    - {on: n2, redis: CONFIG REWRITE}
    - {on: n3, redis: "REPLICAOF {n1} 6379"}
    - {on: n3, redis: CONFIG REWRITE}
  observe:
    - redis: INFO replication
      pattern: '(?s)role:(?<role>\w+).*master_replid:(?<id>\w+).*master_repl_offset:(?<offset>\d+)'
      interval: 1s
  invariants:                       # each promotion starts a new replication ID
    one-master: {one_node_per: id, where: {role: master}}
    offset: {never_decreases: offset, by: id, where: {role: master}}
  settle: 3s                        # sentinels exchange their configurations every 2 s
  client: {command: [python3, -S, "{here}/redis.py", "{address}"]}      # -S starts faster, without site-packages

workload: {kind: set, rate: 200}

duration: 15s

faults: [{at: 5s, duration: 6s, partition: {links: [[n1, n2], [n1, n3]]}}]
