target:
  kind: exec
  nodes: 1
  command: ["{here}/store"]
  environment: {DEFECT: none}
  port: 8000
  role: {log: "became (?<role>leader|follower)"}
  client:
    http:
      read: {request: "GET /{key}", value: body}
      write: {request: "PUT /{key}/{value}"}
workload: {kind: register, concurrency: 2, rate: 30}
duration: 1500ms
seed: 1
limits: {recovery: 3s}
faults: [{at: 600ms, duration: 200ms, kill: n1}]
