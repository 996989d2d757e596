# The primary is partitioned. As soon as a successor is elected, it is partitioned too and its voter
# loses power. The vote must survive the restart.
# Expected: valid without a planted bug.
#
#   duress hunt examples/bugs/vote-promises.yaml --bug promise-before-durable

target:
  kind: primary-backup
  nodes: 3
  failover: vote
  heartbeat: 30ms
  failover_timeout: 120ms
  attempt_timeout: 100ms

workload:
  kind: register
  concurrency: 10

duration: 8s

faults:
  - {at: 2s, duration: 2s, partition: leader-alone}
  - {when: {becomes: leader}, duration: 3s, partition: leader-alone}
  - {when: {becomes: leader}, duration: 20ms, kill: follower}
