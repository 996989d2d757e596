# A service stores orders in PostgreSQL and publishes an event for each to Redis. Does every order get its event?
# Expected: lost events, because a retry finds the order stored. With OUTBOX=yes, a relay publishes them all.
#
#   apt-get install postgresql redis-server; pip install flask psycopg redis
#   duress hunt examples/applications/outbox.yaml --backend sim
target:
  kind: exec
  nodes: 1
  command: [python3, "{here}/outbox_app.py", "{db1}", "{broker1}"]
  environment: {OUTBOX: "no"}
  port: 8000
  after: [db, broker]
  groups:
    db:
      root: false
      prepare: [{run: [sh, -c, "/usr/lib/postgresql/*/bin/initdb -D db -N -A trust -U me; echo host all all all trust >>db/pg_hba.conf"]}]
      command: [sh, -c, "exec /usr/lib/postgresql/*/bin/postgres -D db -h {address} -k ''"]
      ready: {log: ready to accept connections}
    broker:
      command: [redis-server, --protected-mode, "no", --appendonly, "yes", --appendfsync, always]
      port: 6379
  client:
    servers: {redis: broker}
    http: {add: {request: "PUT /orders/{value}"}}
    redis: {read: SMEMBERS events}
workload: {kind: idempotency, rate: 20}
duration: 8s
faults: {kinds: [kill], kill: [n1, broker], interval: 2s, duration: 300ms}
