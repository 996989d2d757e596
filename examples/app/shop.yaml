# A web service, a worker and their database. Is every accepted order charged exactly once?
# Expected: a hunt finds an order that is charged twice. `duress explain applications` has the fix.
#
#   apt-get install python3 redis-server
#   duress hunt examples/app/shop.yaml --backend sim

target:
  kind: exec
  nodes: 1
  command: [python3, "{here}/shop.py", web, "{db1}"]
  port: 8000
  after: [db]
  groups:
    db:
      command: [redis-server, --protected-mode, "no", --appendonly, "yes", --appendfsync, always]
      port: 6379
    worker:
      command: [python3, "{here}/shop.py", worker, "{db1}"]
      after: [db]
  client:
    http:
      add: {request: POST /orders, body: '{"id": {value}}'}
      read: {request: GET /charges, value: /charges/*/order}

workload: {kind: job-queue, guarantee: exactly-once}

duration: 10s

faults: {kinds: [kill, partition], interval: 2s, duration: 500ms}
