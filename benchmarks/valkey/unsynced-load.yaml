# Valkey 9.1 serves data that is not durable, despite `appendfsync always`. It is killed between the write and the sync of
# its append-only file, and loads the file after the restart without syncing it. A read returns the new value, and a power
# loss then restores the old one.
target:
  kind: exec
  nodes: 1
  command: [valkey-server, --bind, "{address}", --protected-mode, "no", --appendonly, "yes", --appendfsync, always]
  port: 6379
  client: {redis: {read: "GET {key}", write: "SET {key} {value}"}}
workload: register
duration: 5s
steps:
  - {at: 0s, load: stop}
  - {at: 500ms, put: x, value: 1}
  - {at: 1200ms, put: x, value: 2}
  - {at: 3s, get: x}
  - {at: 3400ms, get: x}
faults:
  - {at: 1s, duration: 1500ms, slow-disk: {hosts: n1, by: 600ms}}
  - {at: 2100ms, duration: 500ms, kill: n1}
  - {at: 4s, duration: 100ms, power-loss: n1}
limits: {min_ok: 2}
