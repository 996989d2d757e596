# Failover by vote with three nodes. Replies to the primary are delayed beyond the failover timeout.
# The primary is then partitioned, and receives old replies after it has been replaced.
# Expected: valid without a planted bug.
#
#   duress hunt examples/bugs/vote-late-answers.yaml --bug read-joins-round-under-way

target:
  kind: primary-backup
  nodes: 3
  heartbeat: 20ms
  failover: vote
  failover_timeout: 100ms
  attempt_timeout: 500ms

clients: 3

workload:
  kind: register
  concurrency: 12
  keys: 1

duration: 3s

faults:
  # Increase the delay gradually, so that the primary never times out.
  - {at: 500ms, duration: 2500ms, delay: {links: [{from: followers, to: leader}], one_way: true, by: 60ms}}
  - {at: 600ms, duration: 2400ms, delay: {links: [{from: followers, to: leader}], one_way: true, by: 120ms}}
  - {at: 750ms, duration: 2250ms, delay: {links: [{from: followers, to: leader}], one_way: true, by: 180ms}}
  - {at: 950ms, duration: 2050ms, delay: {links: [{from: followers, to: leader}], one_way: true, by: 240ms}}
  - {at: 1200ms, duration: 1800ms, delay: {links: [{from: followers, to: leader}], one_way: true, by: 300ms}}
  # Delayed replies keep arriving after a new primary is elected.
  - {at: 2s, duration: 1s, partition: {grudge: leader-alone, clients: split}}
