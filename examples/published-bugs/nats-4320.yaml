# NATS JetStream accepts two concurrent updates that expect the same revision of a key.
# https://github.com/nats-io/nats-server/issues/4320
# Expected: invalid on NATS 2.9.10 (Debian 12), valid on 2.15.1.
#
#   apt-get install nats-server
#   duress run examples/published-bugs/nats-4320.yaml
#
# The leader checks the revision only before it replicates an update. The delay keeps several updates in flight.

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
  client:
    port: 4222
    timeout: 3s
    nats: {read: "get {key}", write: "put {key} {value}", cas: "cas {key} {from} {to}"}

workload: {kind: register, rate: 100, keys: 2, mix: {read: 3, write: 1, cas: 6}}

duration: 10s

faults: [{at: 1s, duration: 8s, delay: {links: [[n1, n2], [n1, n3], [n2, n3]], by: 20ms}}]
