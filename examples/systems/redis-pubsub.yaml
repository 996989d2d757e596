# Redis publish/subscribe as a change feed.
# Expected: invalid. Messages are not stored, so a subscriber loses those published while it reconnects.
#
#   apt-get install redis-server
#   duress run examples/systems/redis-pubsub.yaml
#
# The fault resets the connections of one client host while the others keep publishing. With `--faults none`, the
# run is valid.

target:
  kind: exec
  nodes: 1
  command: [redis-server, --bind, "{address}", --protected-mode, "no"]
  port: 6379
  client:
    redis: {write: "PUBLISH {key} {value}", watch: "SUBSCRIBE {key}"}

workload: watch

duration: 4s

faults: [{at: 1s, duration: 1s, reset: {links: [[c1, n1]]}}]
