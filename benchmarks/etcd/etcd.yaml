# etcd, with registers, watches, deletions, compactions and leases. The first word of the command selects the version.
target:
  kind: exec
  command: [etcd, "--name={name}", "--data-dir={data}", "--initial-cluster={nodes:{name}=http://{address}:2380}",
    "--initial-advertise-peer-urls=http://{address}:2380", "--listen-peer-urls=http://{address}:2380",
    "--advertise-client-urls=http://{address}:2379", "--listen-client-urls=http://{address}:2379",
    --election-timeout=500]
  environment: {ETCD_SNAPSHOT_COUNT: "100", ETCD_EXPERIMENTAL_COMPACTION_BATCH_LIMIT: "1000"}
  vary:
    ETCD_SNAPSHOT_COUNT: {min: 10, max: 1000}
    ETCD_EXPERIMENTAL_COMPACTION_BATCH_LIMIT: {values: [1, 2, 1000]}
    nodes: {values: [1, 3]}
  port: 2379
  ready: {http: /version}
  role: {log: 'became (?<role>leader|follower|candidate) at term (?<term>\d+)'}
  client:
    timeout: 1s
    http:
      read: {request: POST /v3/kv/range, body: '{"key": "{key:base64}"}', value: /kvs/0/value, as: base64, absent: [missing]}
      write: {request: POST /v3/kv/put, body: '{"key": "{key:base64}", "value": "{value:base64}"}'}
      delete: {request: POST /v3/kv/deleterange, body: '{"key": "{key:base64}"}'}
      lease/grant: {request: POST /v3/lease/grant, body: '{"ID": {value.id}, "TTL": {value.lease-s}}'}
      lease/attach: {request: POST /v3/kv/put, body: '{"key": "{key:base64}", "value": "MQ==", "lease": {value.id}}'}
      lease/renew: {request: POST /v3/lease/keepalive, body: '{"ID": {value.id}}', done: /result/TTL}
      watch/compact: {request: POST /v3/kv/compaction, body: '{"revision": {value}}', fails: [400]}
      watch: {request: POST /v3/watch, body: '{"create_request": {"key": "{key:base64}", "start_revision": {from}}}',
        events: /result/events, value: /kv/value, as: base64, revision: /kv/mod_revision, compacted: /result/compact_revision}
  final_checks:
    revision: {run: {http: POST /v3/kv/range, body: '{"key": "AA=="}', match: '"revision":"(\d+)"'}}
  observe:
    - {http: POST /v3/maintenance/status, interval: 500ms, values: {revision: /header/revision, commit: /raftIndex}}
  invariants:
    revision: {never_decreases: revision}  # a member serves clients only after it has caught up
    commit-index: {never_decreases: commit, per: incarnation}
workload:
  - {kind: register, concurrency: 4, rate: 20, deletes: 20}
  - {kind: watch, concurrency: 4, rate: 30, deletes: 25, compactions: 15, replays: 20, slow_subscriber: 500ms}
  - {kind: lease, concurrency: 3, lease: 2s, attach: true}
duration: 10s
faults:
  kinds: [partition, delay, loss, reset, kill, pause, power-loss, slow-disk]
  slow-disk: [{by: 20ms}, {by: 200ms}]
  interval: 1500ms
  duration: 1500ms
  overlap: 2
