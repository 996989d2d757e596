# etcd with serializable reads, which one member serves from its local state.
# Expected: invalid. etcd documents that these reads can be stale.
#
#   apt-get install etcd-server
#   duress run examples/systems/etcd-serializable.yaml

target:
  kind: exec
  nodes: 3
  command:
    - etcd
    - --name={name}
    - --data-dir={data}
    - --initial-cluster={nodes:{name}=http://{address}:2380}
    - --initial-advertise-peer-urls=http://{address}:2380
    - --listen-peer-urls=http://{address}:2380
    - --advertise-client-urls=http://{address}:2379
    - --listen-client-urls=http://{address}:2379
  port: 2379
  ready: {http: /health}            # returns 200 once there is a leader
  role: {log: 'became (?<role>leader|follower|candidate) at term (?<term>\d+)'}
  quorum: 2
  client:
    http:
      read: {request: POST /v3/kv/range, body: '{"key": "{key:base64}", "serializable": true}', value: /kvs/0/value, as: base64, absent: [missing]}
      write: {request: POST /v3/kv/put, body: '{"key": "{key:base64}", "value": "{value:base64}"}'}

workload: {kind: register, rate: 400}

duration: 20s

faults: [partition, kill, pause]
