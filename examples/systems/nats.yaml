# A three-node NATS JetStream cluster whose nodes all lose power at once.
# Expected: invalid. JetStream acknowledges messages before fsync, which runs every two minutes.
#
#   apt-get install nats-server
#   duress run examples/systems/nats.yaml
#
# Version 2.9 also loses the last few milliseconds of messages when its processes are killed. Reproducing that
# reliably needs a high rate and several kills:
#
#   duress run examples/systems/nats.yaml --duration 155s --set workload.rate=2000 \
#     --set 'faults=[{at: 8s, every: 20s, times: 8, duration: 1s, kill: all}]'

target:
  kind: exec
  nodes: 3
  command: [nats-server, -c, "{files}/nats.conf"]
  files:
    nats.conf: |
      server_name: {name}
      listen: "{address}:4222"
      http: "{address}:8222"
      jetstream { store_dir: "{data}" }
      cluster { name: main, listen: "{address}:6222", routes: [{nodes:"nats://{address}:6222"}] }
  port: 8222
  ready: {http: /healthz}
  settle: 20s                       # any replica serves a consumer, and can lag for seconds after a partition
  client: {port: 4222, nats: {add: "publish all {value}", read: messages all}, timeout: 10s}

workload: {kind: set, rate: 200}

duration: 15s

faults: [{at: 8s, duration: 1s, power-loss: all}]
