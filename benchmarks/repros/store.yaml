# The scenario of each `store`. A finding chooses its workload and its faults.
target:
  kind: exec
  nodes: 1
  command: ["{here}/store"]
  port: 8000
  client:
    http:
      add: {request: "POST /add/{value}"}
      read: {request: GET /all, value: body}
      generate: {request: POST /next, value: body}
workload: {kind: set, rate: 60, concurrency: 3}
duration: 6s
faults: [kill]
limits: {recovery: 5s}
