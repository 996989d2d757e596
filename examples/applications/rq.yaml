# Flask, RQ and Redis. Does every accepted job run if a worker is killed?
# Expected: lost jobs. With RETRY=yes they are repeated instead, and with IDEMPOTENT=yes as well, each runs once.
#
#   pip install flask rq
#   duress hunt examples/applications/rq.yaml --backend sim
target:
  kind: exec
  nodes: 1
  command: [flask, --app, "{here}/rq_app.py:web", run, --host, "{address}"]
  environment: {BROKER: "{broker1}", RETRY: "no"}
  port: 5000
  after: [broker]
  groups:
    broker:
      command: [redis-server, --protected-mode, "no", --appendonly, "yes", --appendfsync, always]
      port: 6379
    worker:
      command: [rq, worker, --url, "redis://{broker1}", --path, "{here}", --worker-class, rq.SimpleWorker,
                --maintenance-interval, "5", --worker-ttl, "20"]
      environment: {BROKER: "{broker1}", IDEMPOTENT: "no"}
      ready: {log: Listening on}
      after: [broker]
  client:
    servers: {redis: broker}
    http: {add: {request: "POST /jobs/{value}"}}
    redis: {read: LRANGE done 0 -1}
workload: {kind: job-queue, guarantee: exactly-once, rate: 10}
duration: 8s
faults: {kinds: [kill], kill: [worker], interval: 2s, duration: 300ms}
limits: {recovery: 20m}             # a killed worker can leave the maintenance lock behind for 15 minutes
