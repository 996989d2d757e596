# The node becomes ready only if sockets.py passes.
target:
  kind: exec
  nodes: 1
  command: [sh, -c, "python3 {here}/sockets.py && exec redis-server --protected-mode no"]
  port: 6379
  client: {redis: {add: "SADD all {value}", read: SMEMBERS all}}
workload: {kind: set, rate: 50}
duration: 1s
faults: none
