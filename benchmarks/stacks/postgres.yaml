# One PostgreSQL server, whose `initdb` costs more than seconds of its workload.
target:
  kind: exec
  nodes: 1
  root: false
  prepare:
    - run: [sh, -c, "/usr/lib/postgresql/15/bin/initdb -D db -A trust -U app && echo host all all all trust >> db/pg_hba.conf"]
  command: [/usr/lib/postgresql/15/bin/postgres, -D, db, -h, "{address}", -k, ""]
  port: 5432
  setup: [{run: [psql, -h, "{address}", -U, app, postgres, -c, "CREATE TABLE registers (key text PRIMARY KEY, value bigint)"]}]
  client:
    login: user=app dbname=postgres
    postgres:
      read: SELECT value FROM registers WHERE key = {key}
      write: INSERT INTO registers VALUES ({key}, {value}) ON CONFLICT (key) DO UPDATE SET value = excluded.value
      cas: UPDATE registers SET value = {to} WHERE key = {key} AND value = {from}
workload: {kind: register, concurrency: 6, rate: 50}
duration: 15s
faults: [partition, kill, pause, power-loss]
