# Failover by vote with three nodes. n2 replaces n1's unreplicated entries with fewer entries and
# commits them. n1 then restarts, and votes on a candidate that lacks them.
# Expected: no violation without a planted bug. A trigger then fires in few runs, so a hunt is unknown.
#
#   duress hunt examples/bugs/vote-truncations.yaml --bug truncated-entries-reappear

target:
  kind: primary-backup
  nodes: 3
  failover: vote
  heartbeat: 20ms
  attempt_timeout: 100ms
  failover_timeout: 300ms

workload:
  kind: register
  concurrency: 10

duration: 2500ms

faults:
  # n1 accumulates unreplicated entries.
  - {at: 600ms, duration: 550ms, partition: {links: [[n1, n2]]}}
  - {at: 600ms, duration: 660ms, partition: {links: [[n1, n3]]}}
  # n3 receives only the first entry of n2's view.
  - {when: {node: n2, becomes: leader}, after: 1ms, duration: 1500ms, partition: {links: [[n2, n3]]}}
  # n1 restarts soon after it has rejoined, and n2 stays down.
  - {at: 1260ms, duration: 20ms, kill: n1}
  - {at: 1260ms, duration: 1200ms, kill: n2}
