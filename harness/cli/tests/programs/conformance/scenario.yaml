# Runs the checks that CHECKS names, then Redis, so that the run ends normally.
target:
  kind: exec
  nodes: 1
  root: true  # The checks of IPv6 change a setting of the network namespace.
  environment: {ADDRESS: "{address}", STATIC: "{here}/static", PYTHON: python3, CHECKS: ""}
  command:
    - sh
    - -c
    - $PYTHON -BS {here}/run.py $CHECKS; exec redis-server --protected-mode no --save "" --loglevel warning
  port: 6379
  ready: {within: 10m, log: Server initialized}
  client: {redis: {read: "GET {key}", write: "SET {key} {value}"}}
workload: {kind: register, rate: 20, concurrency: 2}
duration: 1s
faults: none
