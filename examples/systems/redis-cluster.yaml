# Redis Cluster with three masters and no replicas.
# Expected: valid. Each key has one server, which syncs every write before it replies.
#
#   apt-get install redis-server
#   duress run examples/systems/redis-cluster.yaml
#
# This configuration is linearizable only because it cannot fail over. It is unavailable while any master is down, and
# a lost disk loses a third of the keys. redis-cluster-failover.yaml adds replicas, and loses writes.

target:
  kind: exec
  nodes: 3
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
  setup:
    - {run: [redis-cli, --cluster, create, "{n1}:6379", "{n2}:6379", "{n3}:6379", --cluster-yes]}
  client:
    redis: {read: "GET {key}", write: "SET {key} {value}"}      # follows MOVED and ASK

workload: {kind: register, rate: 200}

duration: 20s

faults: [partition, kill, pause, power-loss]
