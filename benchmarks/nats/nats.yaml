# NATS JetStream, with registers in its key-value store and a stream. It syncs every write, which is not its default.
target:
  kind: exec
  command: [nats-server, -c, "{files}/nats.conf"]
  files:
    nats.conf: |
      server_name: {name}
      listen: "{address}:4222"
      http: "{address}:8222"
      jetstream { store_dir: "{data}", sync_interval: always }
      cluster { name: main, listen: "{address}:6222", routes: [{nodes:"nats://{address}:6222"}] }
  port: 8222
  ready: {http: /healthz}
  settle: 30s  # any replica serves a consumer, and can lag after a partition
  client:
    port: 4222
    timeout: 3s
    nats: {read: "get {key}", write: "put {key} {value}", cas: "cas {key} {from} {to}", add: "publish all {value}",
      set/read: messages all}
workload:
  - {kind: register, concurrency: 4, rate: 20}
  - {kind: set, concurrency: 2, rate: 20}
duration: 60s
faults:
  kinds: [partition, delay, loss, reset, kill, shutdown, pause, power-loss, slow-disk]
  slow-disk: [{by: 20ms}, {by: 200ms}]
  interval: 12s  # an election takes 4 to 9 s
  duration: 12s
  overlap: 2
limits: {recovery: 60s}
