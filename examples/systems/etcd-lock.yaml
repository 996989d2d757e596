# etcd locks whose holders are paused for longer than their leases.
# Expected: valid, because the protected resource rejects stale fencing tokens.
#
#   apt-get install etcd-server python3
#   duress run examples/systems/etcd-lock.yaml
#
# The token is the revision of the lock's key. Without fencing, two holders use the resource at once:
#
#   duress run examples/systems/etcd-lock.yaml --set workload.fencing=false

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
  client: {command: [python3, "{here}/etcd-lock.py", "{address}"]}

clients: 3
workload: {kind: lock, concurrency: 6, locks: 1, lease: 2s, hold: 6s, work: 300ms, fencing: true}

duration: 22s

faults: [{at: 3s, times: 3, every: 6s, duration: 4s, pause: holder}]
