# etcd 3.5.30 loses revisions on one member, if the power fails soon after that member has installed a snapshot.
#
# The member renames the received database over its own, and does not sync the directory. As it closes the old database, it
# writes the new consistent index there. The power loss undoes the rename, and the old data then passes for the snapshot.
target:
  kind: exec
  command: [etcd, "--name={name}", "--data-dir={data}", "--initial-cluster={nodes:{name}=http://{address}:2380}",
    "--initial-advertise-peer-urls=http://{address}:2380", "--listen-peer-urls=http://{address}:2380",
    "--advertise-client-urls=http://{address}:2379", "--listen-client-urls=http://{address}:2379",
    --election-timeout=500, --snapshot-count=10]
  port: 2379
  ready: {http: /version}
  client:
    timeout: 1s
    http:
      read: {request: POST /v3/kv/range, body: '{"key": "{key:base64}"}', value: /kvs/0/value, as: base64, absent: [missing]}
      write: {request: POST /v3/kv/put, body: '{"key": "{key:base64}", "value": "{value:base64}"}'}
  final_checks:
    revision: {run: {http: POST /v3/kv/range, body: '{"key": "AA=="}', match: '"revision":"(\d+)"'}}
workload: {kind: register, concurrency: 4, rate: 40}
duration: 8s
steps: [{at: 2500ms, load: stop}]
faults:
  - {at: 200ms, duration: 5s, shutdown: n3}
  - {at: 3s, duration: 100ms, kill: [n1, n2]}  # so that their logs begin at a snapshot
  - {when: {logs: closed old backend file, node: n3}, after: 100ms, duration: 100ms, power-loss: n3}
