# A server that keeps a set of numbers in a file. Does it keep them through a kill?
# Expected: a hunt finds that a kill loses all of them. `duress explain regression-tests` has the fix.
#
#   duress hunt examples/regression/store.yaml --backend sim

target:
  kind: exec
  nodes: 1
  command: [python3, -S, "{here}/store.py"]
  port: 8000
  client:
    http:
      add: {request: "POST /add/{value}"}
      read: {request: GET /all, value: body}
workload: {kind: set, rate: 20, concurrency: 1}
duration: 3s
faults: [kill]
