# The project with a client instead of tests, and without DNS or restart policies, so that older releases run it too.
target:
  kind: compose
  file: compose.yaml
  client_services: [proxy]
  client:
    http:
      add: {request: "POST /orders/{value}"}
      read: {request: GET /orders, value: body}
workload: {kind: set, concurrency: 6, rate: 20}
duration: 15s
faults: [partition, kill, pause]
