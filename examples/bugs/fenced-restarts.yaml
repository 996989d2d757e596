# Fenced failover with three nodes. n2 takes over while n3 is down. n3 then restarts and rejoins the
# old primary, which has not been fenced yet.
# Expected: valid without a planted bug.
#
#   duress hunt examples/bugs/fenced-restarts.yaml --bug sealing-round-left-out

target:
  kind: primary-backup
  nodes: 3
  failover: fenced
  heartbeat: 5ms
  failover_timeout: 80ms
  attempt_timeout: 500ms

workload:
  kind: register
  concurrency: 10

duration: 3s

faults:
  # Increase the delay from n2 gradually, so that the primary never times out.
  - {at: 500ms, duration: 2s, delay: {links: [[n2, n1]], one_way: true, by: 60ms}}
  - {at: 600ms, duration: 2s, delay: {links: [[n2, n1]], one_way: true, by: 120ms}}
  - {at: 700ms, duration: 2s, delay: {links: [[n2, n1]], one_way: true, by: 180ms}}
  - {at: 800ms, duration: 2s, delay: {links: [[n2, n1]], one_way: true, by: 240ms}}
  - {at: 900ms, duration: 2s, delay: {links: [[n2, n1]], one_way: true, by: 300ms}}
  - {at: 1s, duration: 2s, delay: {links: [[n2, n1]], one_way: true, by: 360ms}}
  # n2 receives no messages and fences both other nodes.
  - {at: 1400ms, duration: 1200ms, partition: {links: [[n1, n2], [n3, n2]], one_way: true}}
  - {at: 1400ms, duration: 1200ms, partition: {links: [[n2, n3]], one_way: true}}
  - {at: 1595ms, duration: 95ms, kill: n3}
