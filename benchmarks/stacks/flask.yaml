# A correct Flask application with Redis. It needs flask, gunicorn and redis from PyPI.
target:
  kind: exec
  nodes: 1
  port: 8000
  command: [gunicorn, --chdir, "{here}", -b, "{address}:8000", --threads, "4", "app:app"]
  environment: {DB: "{db1}"}
  after: [db]
  groups:
    db:
      command: [redis-server, --bind, "{address}", --protected-mode, "no", --appendonly, "yes", --appendfsync, always]
      port: 6379
  client:
    http:
      add: {request: POST /orders, body: '{"id": {value}}'}
      read: {request: GET /orders, value: body}
workload: {kind: set, concurrency: 6, rate: 50}
duration: 15s
