# Three Consul servers, with key-value reads and writes.
# Expected: valid. With `stale` in place of `consistent`, any server answers, and reads are stale.
#
#   micromamba install -c conda-forge consul
#   duress run examples/systems/consul.yaml
#   duress run examples/systems/consul.yaml --set 'target.client.http.read.request=GET /v1/kv/{key}?raw&stale'

target:
  kind: exec
  nodes: 3
  command: [consul, agent, -server, -bootstrap-expect=3, "-node={name}", "-bind={address}", "-client={address}",
            "-data-dir={data}", "-retry-join={n1}", -retry-interval=500ms, "-config-file={files}/consul.json"]
  files:
    consul.json: '{"disable_update_check": true, "disable_host_node_id": true, "performance": {"raft_multiplier": 1}}'
  port: 8500
  role: {log: 'entering (?<role>leader|follower|candidate) state'}
  client:
    http:
      read: {request: "GET /v1/kv/{key}?raw&consistent", value: body}
      write: {request: "PUT /v1/kv/{key}", body: "{value}"}

workload: {kind: register, rate: 40, concurrency: 6}

duration: 20s

faults: [partition, kill, pause]
