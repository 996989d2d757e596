# A three-node etcd cluster, tested with the built-in HTTP client.
# Expected: valid.
#
#   apt-get install etcd-server
#   duress run examples/systems/etcd.yaml
#
# Reads go through the Raft quorum. etcd-serializable.yaml tests local reads, which can be stale.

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
  observe:
    - {log: '(elected leader|changed leader from \w+ to) (?<leader>\w+) at term (?<leader_term>\d+)'}
    - {http: POST /v3/maintenance/status, body: '{}', values: {commit: /raftIndex, revision: /header/revision}, interval: 500ms}
  invariants:                       # `role` already implies one leader per term, and that terms never decrease
    same-leader: {agree: leader, at: leader_term}
    commit-index: {never_decreases: commit, per: incarnation}
    revision: {never_decreases: revision, per: incarnation}
  quorum: 2
  client:
    http:
      read: {request: POST /v3/kv/range, body: '{"key": "{key:base64}"}', value: /kvs/0/value, as: base64, absent: [missing]}
      write: {request: POST /v3/kv/put, body: '{"key": "{key:base64}", "value": "{value:base64}"}'}
      delete: {request: POST /v3/kv/deleterange, body: '{"key": "{key:base64}"}'}

workload: {kind: register, rate: 400}

duration: 20s

faults: [partition, kill, pause]
