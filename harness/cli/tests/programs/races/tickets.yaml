target:
  kind: exec
  nodes: 1
  command: ["{here}/tickets", "{address}"]
  environment: {BUG: none}
  port: 8000
  client:
    http:
      generate: {request: POST /tickets, value: body}
workload: {kind: unique-ids, rate: 200}
duration: 1s
faults: none
seed: 1
