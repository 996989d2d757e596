# A single PostgreSQL server under power loss, with list-append transactions.
# Expected: valid (strict serializable).
#
#   apt-get install postgresql
#   duress run examples/systems/postgres.yaml
#
# The default isolation level allows lost updates, and `synchronous_commit=off` loses acknowledged commits:
#
#   duress run examples/systems/postgres.yaml --set target.client.postgres.begin=BEGIN
#   duress run examples/systems/postgres.yaml --set target.environment.WAIT=off

target:
  kind: exec
  nodes: 1
  root: false                       # PostgreSQL refuses to run as root
  environment: {WAIT: "on"}
  prepare: [{run: [sh, -c, "/usr/lib/postgresql/*/bin/initdb --pgdata=db --auth=trust --username=me; echo host all all all trust >>db/pg_hba.conf"]}]
  command: [sh, -c, "exec /usr/lib/postgresql/*/bin/postgres -D db -h {address} -k '' -c synchronous_commit=$WAIT"]
  port: 5432
  ready: {within: 1m}
  setup: [{run: [psql, -h, "{address}", -U, me, postgres, -c, "CREATE TABLE lists (key bigint PRIMARY KEY, list int[])"]}]
  client:
    login: user=me dbname=postgres
    postgres:
      begin: BEGIN ISOLATION LEVEL SERIALIZABLE
      read: SELECT list FROM lists WHERE key = {key}
      append: INSERT INTO lists VALUES ({key}, ARRAY[{value}]) ON CONFLICT (key) DO UPDATE SET list = lists.list || {value}

workload: {kind: list-append, rate: 300}

duration: 24s

faults: {kinds: [power-loss, kill, pause], interval: 7s, duration: 1s}   # recovery takes several seconds
