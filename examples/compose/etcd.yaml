# Tests the etcd cluster of an unmodified Compose file.
# Expected: valid.
#
#   duress run examples/compose/etcd.yaml --backend docker    # or local, or sim
#
# Each service is a node: n1 is the first service that publishes a port. Network faults apply between services,
# and disk faults apply to their volumes.

target:
  kind: compose
  file: compose.yaml
  role: {log: 'became (?<role>leader|follower|candidate) at term (?<term>\d+)'}
  quorum: 2
  client:
    http:
      read: {request: POST /v3/kv/range, body: '{"key": "{key:base64}"}', value: /kvs/0/value, as: base64, absent: [missing]}
      write: {request: POST /v3/kv/put, body: '{"key": "{key:base64}", "value": "{value:base64}"}'}

workload: {kind: register, rate: 300}

duration: 20s

faults: [partition, kill, pause]
