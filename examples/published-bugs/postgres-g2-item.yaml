# PostgreSQL's SERIALIZABLE misses a conflict between an update and a concurrent insertion of a row.
# https://jepsen.io/analyses/postgresql-12.3
# Expected: G2-item in some runs on PostgreSQL 12.3, without any fault. The fix is in 12.4.
#
#   micromamba install -c conda-forge postgresql=12.3
#   duress run examples/published-bugs/postgres-g2-item.yaml

target:
  kind: exec
  nodes: 1
  root: false
  prepare: [{run: [sh, -c, "initdb -D db --no-sync -A trust -U me; echo host all all all trust >>db/pg_hba.conf"]}]
  command: [postgres, -D, db, -h, "{address}", -k, "", -c, deadlock_timeout=20ms, -c, log_min_messages=fatal]
  port: 5432
  setup: [{run: [psql, -h, "{address}", -U, me, postgres, -c, "CREATE TABLE lists (key bigint PRIMARY KEY, list int[])"]}]
  client:
    login: user=me dbname=postgres
    postgres:
      begin: BEGIN ISOLATION LEVEL SERIALIZABLE
      commit: SELECT pg_sleep(random() / 100); COMMIT
      read: SELECT pg_sleep(random() / 100); SELECT list FROM lists WHERE key = {key}
      append: INSERT INTO lists VALUES ({key}, ARRAY[{value}]) ON CONFLICT (key) DO UPDATE SET list = lists.list || {value}

# The pauses make transactions overlap, and every ten of them get rows that do not exist yet.
workload: {kind: list-append, isolation: serializable, concurrency: 12, keys: 1, registers: 6, ops_per_key: 10}

duration: 30s

faults: none
