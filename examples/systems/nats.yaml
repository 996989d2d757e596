# NATS JetStream, three nodes that lose their power at the same time.
# Expected as below: invalid. It acknowledges a message before it is on any disk, and syncs every two minutes.
#
#   apt-get install nats-server
#   duress run examples/systems/nats.yaml
#
# Version 2.9 also loses a few messages when only its processes are killed. They are those of the last milliseconds,
# so it takes many messages and several crashes to show reliably:
#
#   duress run examples/systems/nats.yaml --time 155s --set workload.rate=2000 \
#     --set 'faults=[{at: 8s, every: 20s, times: 8, lasts: 1s, crash: all}]'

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
  client: {port: 4222, nats: {add: "publish all {value}", read: messages all}, timeout: 10s}

workload: {kind: set, rate: 200}

time: 15s

faults: [{at: 8s, lasts: 1s, power-loss: all}]
