# etcd's revisions, tested with a generator and a checker in Python, next to a register workload with large values.
# Expected: valid.
#
#   apt-get install etcd-server python3
#   duress run examples/custom-checks/etcd.yaml
#
# Add "serializable": true to the body of `read`, and the `revisions` checker finds a revision that goes backwards.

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
  ready: {http: /health}
  role: {log: 'became (?<role>leader|follower|candidate) at term (?<term>\d+)'}
  quorum: 2
  client:
    http:
      read:
        request: POST /v3/kv/range
        body: '{"key": "{key:base64}"}'
        value: /kvs/0/value
        as: base64
        absent: [missing]
        fields: {revision: /header/revision}
      write:
        request: POST /v3/kv/put
        body: '{"key": "{key:base64}", "value": "{value:base64}"}'
        fields: {revision: /header/revision}
      custom/put:
        request: POST /v3/kv/put
        body: '{"key": "{key:base64}", "value": "{value:base64}"}'
        fields: {revision: /header/revision}
      custom/read-at:
        request: POST /v3/kv/range
        body: '{"key": "{key:base64}", "revision": {value}}'
        value: /kvs/0/value
        as: base64
        absent: [missing]
        fields: {revision: /header/revision}

workload:
  - {kind: register, concurrency: 6, rate: 60, value_size: 16384}
  - kind: custom
    concurrency: 3
    rate: 30
    operations: {put: {}, read-at: {}}
    generator: [python3, "{here}/generator.py"]

checkers:
  - {name: revisions, command: [python3, "{here}/revisions.py"]}

duration: 20s

faults: [partition, kill]
