# A huey worker whose jobs are slower than they arrive. Does every job run if the worker is redeployed?
# Expected: valid. The backlog outlasts `limits.recovery`, and the run waits while it shrinks. With `--faults kill`, jobs
# are lost, because huey removes a job from the queue before it runs.
#
#   pip install huey redis
#   duress hunt examples/applications/huey.yaml --backend sim
target:
  kind: exec
  nodes: 1
  command: [python3, "{here}/huey_app.py"]
  environment: {BROKER: "{broker1}"}
  port: 8000
  after: [broker]
  groups:
    broker:
      command: [redis-server, --protected-mode, "no", --appendonly, "yes", --appendfsync, always]
      port: 6379
    worker:
      command: [python3, "{here}/huey_app.py", worker]
      environment: {BROKER: "{broker1}"}
      ready: {log: consumer started}
      stop: {signal: INT}           # huey finishes its job only for this signal
      after: [broker]
  client:
    servers: {redis: broker}
    http: {add: {request: "POST /jobs/{value}"}}
    redis: {read: LRANGE done 0 -1}
workload: {kind: job-queue, guarantee: exactly-once, rate: 10}
duration: 10s
faults: {kinds: [shutdown, pause], hosts: [worker], kill: [worker], pause: [worker], interval: 3s, duration: 500ms}
