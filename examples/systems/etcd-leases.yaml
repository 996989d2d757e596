# Leases on a three-node etcd cluster, whose leader waits for its disk.
# Expected: invalid with etcd 3.4.23. The old leader revokes leases that the new one has renewed.
#
#   apt-get install etcd-server
#   duress run examples/systems/etcd-leases.yaml
#
# The bug is https://github.com/etcd-io/etcd/pull/17465.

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
    - --election-timeout=500
  port: 2379
  ready: {http: /health}            # returns 200 once there is a leader
  role: {log: 'became (?<role>leader|follower|candidate) at term (?<term>\d+)'}
  client:
    http:
      read: {request: POST /v3/kv/range, body: '{"key": "{key:base64}"}', value: /kvs/0/value, as: base64, absent: [missing]}
      write: {request: POST /v3/kv/put, body: '{"key": "{key:base64}", "value": "{value:base64}"}'}
      lease/grant: {request: POST /v3/lease/grant, body: '{"ID": {value.id}, "TTL": {value.lease-s}}'}
      lease/attach: {request: POST /v3/kv/put, body: '{"key": "{key:base64}", "value": "MQ==", "lease": {value.id}}'}
      lease/renew: {request: POST /v3/lease/keepalive, body: '{"ID": {value.id}}', done: /result/TTL}

workload:
  - {kind: lease, concurrency: 6, lease: 3s, attach: true}
  - {kind: register, concurrency: 3, rate: 20}   # renewals alone never use the disk

duration: 12s

faults: [{at: 2s, duration: 6s, slow-disk: {hosts: leader, by: 6s}}]
