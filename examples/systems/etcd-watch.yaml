# Watches on a three-node etcd cluster.
# Expected: valid. Every subscriber receives every change once and in order.
#
#   apt-get install etcd-server
#   duress run examples/systems/etcd-watch.yaml
#
# A subscriber whose stream breaks resumes on the next node, at revision {from}. etcd compacts its history every 2 s
# here, so a subscriber that was cut off can miss revisions. That is allowed only if etcd reports the gap.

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
    - --auto-compaction-retention=2s
  port: 2379
  ready: {http: /health}            # returns 200 once there is a leader
  role: {log: 'became (?<role>leader|follower|candidate) at term (?<term>\d+)'}
  quorum: 2
  client:
    http:
      write: {request: POST /v3/kv/put, body: '{"key": "{key:base64}", "value": "{value:base64}"}'}
      read: {request: POST /v3/kv/range, body: '{"key": "{key:base64}"}', value: /kvs/0/value, as: base64, absent: [missing]}
      delete: {request: POST /v3/kv/deleterange, body: '{"key": "{key:base64}"}'}
      watch/compact: {request: POST /v3/kv/compaction, body: '{"revision": {value}}', fails: [400]}
      watch:
        request: POST /v3/watch
        body: '{"create_request": {"key": "{key:base64}", "start_revision": {from}}}'
        events: /result/events
        value: /kv/value
        as: base64
        revision: /kv/mod_revision
        compacted: /result/compact_revision

workload: watch

duration: 20s

faults: [partition, kill, pause]
