# One flipped bit on one of three NATS JetStream nodes makes consumers miss an acknowledged message.
# https://github.com/nats-io/nats-server/issues/7549
# Expected: invalid on NATS 2.9.10 (Debian 12), if n1 serves one of the final reads (7 of 10 runs).
#
#   apt-get install nats-server
#   duress run examples/published-bugs/nats-7549.yaml
#
# n1 stops cleanly, so no unsynced data is involved. Without the `damage` line, the run is valid.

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
  client: {port: 4222, nats: {add: "publish all {value}", read: messages all}, timeout: 3s}

workload: {kind: set, rate: 100}

duration: 12s

faults:
  - {at: 5s, duration: 2s, shutdown: n1}
  - {at: 6s, damage: {hosts: n1, files: "**/streams/all/msgs/*.blk", how: bit-flip}}
