# Three PostgreSQL nodes with streaming replication and Patroni for failover. etcd runs as a sidecar on each node.
# Expected: valid, because commits wait for a standby (`synchronous_mode`).
#
#   apt-get install postgresql patroni python3-etcd etcd-server
#   duress run examples/systems/patroni.yaml
#
# With asynchronous replication, Patroni's default, a failover loses acknowledged commits:
#
#   duress run examples/systems/patroni.yaml --set target.environment.WAIT=false

target:
  kind: exec
  nodes: 3
  root: false
  environment: {WAIT: "true"}
  sidecars:
    etcd:
      command: [etcd, "--name={name}", "--data-dir={data}/etcd",
        "--initial-cluster={nodes:{name}=http://{address}:2380}",
        "--initial-advertise-peer-urls=http://{address}:2380", "--listen-peer-urls=http://{address}:2380",
        "--advertise-client-urls=http://{address}:2379", "--listen-client-urls=http://{address}:2379"]
  command: [sh, -c, 'sed "s/WAIT/$WAIT/" {files}/patroni.yml >patroni.yml; exec patroni patroni.yml']
  templates: ["{here}/patroni.yml"]
  port: 8008
  ready: {http: /health, within: 2m}
  role: {http: /patroni, pointer: /role}
  setup: [{run: [psql, "host={nodes} user=me dbname=postgres target_session_attrs=read-write", -c, "CREATE TABLE lists (key bigint PRIMARY KEY, list int[])"]}]
  client:
    timeout: 4s
    login: host={nodes} user=me dbname=postgres target_session_attrs=read-write connect_timeout=1
    postgres:
      begin: BEGIN ISOLATION LEVEL SERIALIZABLE
      read: SELECT list FROM lists WHERE key = {key}
      append: INSERT INTO lists VALUES ({key}, ARRAY[{value}]) ON CONFLICT (key) DO UPDATE SET list = lists.list || {value}

# Not strictly serializable: a primary that is cut off may serve stale reads until Patroni demotes it.
workload: {kind: list-append, rate: 200, isolation: serializable}
duration: 30s
faults: [{at: 6s, duration: 15s, partition: {grudge: leader-alone, clients: split}}]
