# Valkey Cluster with three primaries that sync every write. It has no replicas, because a failover loses writes by
# design. The append-only files are rewritten often, and slots move by the atomic migration of Valkey 9.
target:
  kind: exec
  command: [sh, -c,
    "exec valkey-server {files}/valkey.conf --aof-use-rdb-preamble $PREAMBLE --auto-aof-rewrite-min-size $REWRITE"]
  environment: {PREAMBLE: "yes", REWRITE: "2000"}
  vary: {PREAMBLE: {values: ["yes", "no"]}, REWRITE: {min: 200, max: 20000}}
  port: 6379
  files:
    valkey.conf: |
      bind {address}
      protected-mode no
      cluster-enabled yes
      cluster-node-timeout 1000
      appendonly yes
      appendfsync always
      cluster-allow-replica-migration no
      cluster-require-full-coverage no
    # Starts to move the node's first range of slots to a peer. The node may have none, or be unable to.
    migrate.sh: |
      valkey-cli -h {address} cluster nodes > nodes
      range=$(awk '/myself/ && $9 ~ /^[0-9]+-/' nodes | cut -d' ' -f9 | tr - ' ')
      peer=$(grep -v myself nodes | head -1 | cut -d' ' -f1)
      valkey-cli -h {address} cluster migrateslots slotsrange $range node $peer || true
  setup:
    - run: [valkey-cli, --cluster, create, "{n1}:6379", "{n2}:6379", "{n3}:6379", --cluster-yes]
  client:
    timeout: 1s
    redis: {read: "GET {key}", write: "SET {key} {value}", delete: "DEL {key}"}
  actions:
    rewrite: {run: [valkey-cli, -h, "{address}", bgrewriteaof]}
    migrate: {run: [sh, "{files}/migrate.sh"]}
workload: {kind: register, concurrency: 6, rate: 40, deletes: 10}
duration: 10s
faults:
  kinds: [partition, delay, reset, kill, shutdown, pause, power-loss, slow-disk, rewrite, migrate]
  slow-disk: [{by: 20ms}, {by: 200ms}]
  interval: 1500ms
  duration: 1500ms
  overlap: 2
