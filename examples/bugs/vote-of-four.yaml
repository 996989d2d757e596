# A primary and three backups under partitions. Neither side of a 2-2 split has a majority.
# Expected: valid without a planted bug.
#
#   duress hunt examples/bugs/vote-of-four.yaml --bug off-by-one-majority

target:
  kind: primary-backup
  nodes: 4
  failover: vote
  heartbeat: 15ms
  failover_timeout: 60ms
  attempt_timeout: 100ms

workload:
  kind: register
  concurrency: 10

duration: 3s

faults:
  kinds: [partition, pause]
  interval: 300ms
  duration: 200ms
