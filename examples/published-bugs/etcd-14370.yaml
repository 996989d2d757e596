# A single etcd node acknowledges a write before it is in the write-ahead log.
# https://github.com/etcd-io/etcd/issues/14370
# Expected: invalid on etcd 3.4.16 (conda-forge), valid on 3.4.23 (Debian 12).
#
#   micromamba create -y -p ./etcd-3.4.16 -c conda-forge etcd=3.4.16
#   PATH=$PWD/etcd-3.4.16/bin:$PATH duress run examples/published-bugs/etcd-14370.yaml
#
# The slow disk widens the window between the reply and the sync.

target:
  kind: exec
  nodes: 1
  command:
    - etcd
    - --data-dir={data}
    - --backend-batch-interval=10s   # on the slow disk, frequent database commits would delay the replies
    - --advertise-client-urls=http://{address}:2379
    - --listen-client-urls=http://{address}:2379
  port: 2379
  ready: {http: /health}
  client:
    http:
      read: {request: POST /v3/kv/range, body: '{"key": "{key:base64}"}', value: /kvs/0/value, as: base64, absent: [missing]}
      write: {request: POST /v3/kv/put, body: '{"key": "{key:base64}", "value": "{value:base64}"}'}

# Each key is written once, so that no later write hides a loss.
workload: {kind: register, rate: 100, ops_per_key: 1, mix: {write: 1}}

duration: 25s

faults:
  - {at: 1s, every: 5s, times: 5, duration: 1200ms, slow-disk: {hosts: n1, by: 20ms}}
  - {at: 2s, every: 5s, times: 5, duration: 300ms, power-loss: n1}
