target:
  kind: exec
  nodes: 1
  command: ["{here}/races", "{address}"]
  port: 8000
  client:
    http:
      generate: {request: POST /numbers, value: body}
workload: {kind: unique-ids, rate: 200}
duration: 5s
faults: [pause]
