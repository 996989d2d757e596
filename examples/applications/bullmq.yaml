# Node.js, BullMQ and Redis. Does every accepted job run exactly once if a worker is killed?
# Expected: repeated jobs. With MAX_STALLED=0 they are lost instead, and with IDEMPOTENT=yes each runs once.
#
#   npm install bullmq ioredis
#   duress hunt examples/applications/bullmq.yaml --backend sim
target:
  kind: exec
  nodes: 1
  command: [node, "{here}/bullmq_app.js", web, "{broker1}"]
  port: 8000
  after: [broker]
  groups:
    broker:
      command: [redis-server, --protected-mode, "no", --appendonly, "yes", --appendfsync, always]
      port: 6379
    worker:
      command: [node, "{here}/bullmq_app.js", worker, "{broker1}"]
      environment: {MAX_STALLED: "100", IDEMPOTENT: "no"}
      ready: {log: ready}
      after: [broker]
  client:
    servers: {redis: broker}
    http:
      add: {request: "POST /jobs/{value}"}
      job-queue/pending: {request: GET /jobs, value: /*/job}
    redis: {read: LRANGE done 0 -1}
workload: {kind: job-queue, guarantee: exactly-once, rate: 10}
duration: 8s
faults: {kinds: [kill], kill: [worker], interval: 2s, duration: 300ms}
