# etcd under operations: compaction with watches, member replacement, a rolling restart with new flags, power loss.
# Expected: valid.
#   apt-get install etcd-server etcd-client
#   duress run examples/systems/etcd-operations.yaml
target:
  kind: exec
  command: [etcd, "--name={name}", "--data-dir={data}", "--initial-cluster={members:{name}=http://{address}:2380}",
    "--initial-advertise-peer-urls=http://{address}:2380", "--listen-peer-urls=http://{address}:2380",
    "--advertise-client-urls=http://{address}:2379", "--listen-client-urls=http://{address}:2379"]
  port: 2379
  ready: {http: /health}
  role: {log: 'became (?<role>leader|follower|candidate) at term (?<term>\d+)'}
  client:
    http:
      read: {request: POST /v3/kv/range, body: '{"key": "{key:base64}"}',
        value: /kvs/0/value, as: base64, absent: [missing]}
      write: {request: POST /v3/kv/put, body: '{"key": "{key:base64}", "value": "{value:base64}"}'}
      delete: {request: POST /v3/kv/deleterange, body: '{"key": "{key:base64}"}'}
      watch: {request: POST /v3/watch, body: '{"create_request": {"key": "{key:base64}", "start_revision": {from}}}',
        events: /result/events, value: /kv/value, as: base64, revision: /kv/mod_revision,
        compacted: /result/compact_revision}
  actions:
    compact: {run: [sh, -c, '$0 compact --physical $($0 get x -w fields | sed -n "s/^.Revision. : //p")',
      "etcdctl --endpoints={address}:2379"]}
  membership:
    list: {command: [etcdctl, "--endpoints={peer}:2379", member, list], match: '^(\w+),.*//{address}:2380'}
    remove: [etcdctl, "--endpoints={peer}:2379", member, remove, "{id}"]
    add: [etcdctl, "--endpoints={peer}:2379", member, add, "{name}", "--peer-urls=http://{address}:2380"]
    args: [--initial-cluster-state=existing]
  variants: {tuned: {args: [--snapshot-count=100, --pre-vote]}}
  final_checks: {hashkv: {run: {command: [etcdctl, "--endpoints={address}:2379", endpoint, hashkv], match: ', (\d+)'}}}
workload: [{kind: register, rate: 100}, {kind: watch, rate: 100}]
duration: 30s
faults:
  - at: 3s
    sequence:
      - {action: compact}
      - {duration: 1s, power-loss: all}
      - {after: 4s, upgrade: {hosts: all, to: tuned}}
      - {after: 1s, replace-node: leader}
