# SQLite or LMDB behind a small server. run.py adds the faults.
target:
  kind: exec
  nodes: 1
  command: [sh, -c, "exec /usr/bin/python3 {here}/store.py $ENGINE $MODE"]
  environment: {ENGINE: wal, MODE: safe}
  port: 8000
  client:
    probe: read
    http:
      add: {request: "PUT /{value}"}
      read: {request: GET /, value: body}
workload: {kind: set}
