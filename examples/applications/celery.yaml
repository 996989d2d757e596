# Flask, Celery and Redis. Does every accepted job run if a worker is killed?
# Expected: lost jobs. ACKS_LATE=yes loses fewer, and repeats some. With IDEMPOTENT=yes and RESUBMIT=yes, each runs once.
#
#   pip install celery flask redis
#   duress hunt examples/applications/celery.yaml --backend sim
target:
  kind: exec
  nodes: 1
  command: [flask, --app, "{here}/celery_app.py:web", run, --host, "{address}"]
  environment: {BROKER: "{broker1}", RESUBMIT: "no"}
  port: 5000
  after: [broker]
  groups:
    broker:
      command: [redis-server, --protected-mode, "no", --appendonly, "yes", --appendfsync, always]
      port: 6379
    worker:
      command: [celery, --workdir, "{here}", -A, celery_app.queue, worker, -c, "1", --loglevel, INFO, --without-mingle]
      environment: {BROKER: "{broker1}", ACKS_LATE: "no", IDEMPOTENT: "no", C_FORCE_ROOT: "1"}
      ready: {log: ready\.}
      after: [broker]
  client:
    servers: {redis: broker}
    http: {add: {request: "POST /jobs/{value}"}}
    redis: {read: LRANGE done 0 -1}
workload: {kind: job-queue, guarantee: exactly-once, rate: 10}
duration: 8s
faults: {kinds: [kill], kill: [worker], interval: 2s, duration: 300ms}
limits: {recovery: 4m}              # workers look for unacknowledged jobs every 100 s
