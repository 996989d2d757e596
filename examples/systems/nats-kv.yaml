# Registers in the key-value store of a three-node NATS JetStream cluster.
# Expected: valid. NATS does not promise that: an isolated leader can briefly serve stale reads, which a hunt finds.
#
#   apt-get install nats-server
#   duress run examples/systems/nats-kv.yaml
#
# In version 2.9.10, two compare-and-sets on the same revision can both succeed, even without faults:
#
#   duress run examples/systems/nats-kv.yaml --set 'target.client.nats.cas=cas {key} {from} {to}' --set faults=none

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
  client: {port: 4222, nats: {read: "get {key}", write: "put {key} {value}"}, timeout: 3s}

workload: {kind: register, rate: 200}

duration: 20s

faults: [partition, pause]
