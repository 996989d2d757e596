# Redis Cluster with three masters and one replica each.
# Expected: invalid. Replication is asynchronous, so a failover loses acknowledged writes despite fsync.
#
#   apt-get install redis-server
#   duress run examples/systems/redis-cluster-failover.yaml
#
# The key `b` is in a slot of n1. The partition separates n1 from the other nodes but not from its clients. n1 accepts
# writes until `cluster-node-timeout` expires, and discards them when it rejoins as a replica.

target:
  kind: exec
  nodes: 6
  command: [redis-server, "{files}/redis.conf"]
  port: 6379
  files:
    redis.conf: |
      bind {address}
      protected-mode no
      cluster-enabled yes
      cluster-node-timeout 2000
      appendonly yes
      appendfsync always
      repl-diskless-sync-delay 0
  setup:
    - run: [redis-cli, --cluster, create, "{n1}:6379", "{n2}:6379", "{n3}:6379", "{n4}:6379", "{n5}:6379", "{n6}:6379",
            --cluster-replicas, "1", --cluster-yes]
  client:
    redis: {add: "SADD b {value}", read: SMEMBERS b, write: "SET {key} {value}"}      # probes use `write`

workload: {kind: set, rate: 200}

duration: 14s

faults: [{at: 2s, duration: 8s, partition: {links: [[n1, n2], [n1, n3], [n1, n4], [n1, n5], [n1, n6]]}}]
