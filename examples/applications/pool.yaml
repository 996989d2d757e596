# A service reaches PostgreSQL through SQLAlchemy's pool, and retries after a broken connection. Is each payment stored once?
# Expected: a repeat when the reply to a commit is lost, and an outage after a failover. IDEMPOTENT=yes and TIMEOUTS=yes fix them.
#
#   apt-get install postgresql; pip install flask psycopg sqlalchemy
#   duress hunt examples/applications/pool.yaml --backend sim
target:
  kind: exec
  nodes: 1
  command: [python3, "{here}/pool_app.py", "{db1}"]
  environment: {IDEMPOTENT: "no", TIMEOUTS: "no"}
  port: 8000
  after: [db]
  dns: {ttl: 2s}
  groups:
    db:
      root: false
      prepare: [{run: [sh, -c, "/usr/lib/postgresql/*/bin/initdb -D db -N -A trust -U me; echo host all all all trust >>db/pg_hba.conf"]}]
      command: [sh, -c, "exec /usr/lib/postgresql/*/bin/postgres -D db -h {address} -k ''"]
      ready: {log: ready to accept connections}
  client:
    http:
      add: {request: "POST /payments/{value}"}
      read: {request: GET /payments, value: body}
workload: {kind: job-queue, guarantee: exactly-once, rate: 20}
duration: 10s
