# The fixed input of speed.py. It has only keys that earlier builds know.
target:
  kind: exec
  nodes: 3
  command: ["{here}/node.sh", duress, "{index}", "{address}", "{n1}", "{n2}", "{n3}"]
  environment: {BUG: none}
  port: 8400
  quorum: 2
  role: {log: '(?<role>leader|follower|candidate) in term (?<term>\d+)'}
  client:
    http:
      read: {request: "GET /kv/{key}", value: /value}
      write: {request: "PUT /kv/{key}", body: '{"value": "{value}"}'}
workload: {kind: register, rate: 40}
duration: 12s
faults: [partition, kill, pause, power-loss]
