# Failover by vote with three nodes. n2's log has committed entries followed by divergent ones. n1
# sends it a snapshot that ends before both.
# Expected: valid without a planted bug. A few seeds are unknown, because a trigger does not fire.
#
#   duress hunt examples/bugs/vote-late-snapshots.yaml --bug snapshot-replaces-whole-log

target:
  kind: primary-backup
  nodes: 3
  failover: vote
  heartbeat: 10ms
  failover_timeout: 300ms
  attempt_timeout: 100ms
  snapshot_every: 8

workload:
  kind: register
  concurrency: 10

duration: 3500ms

faults:
  # n3 falls behind. n1 (the primary) and n2 restart, n1 with unreplicated entries.
  - {at: 1s, duration: 300ms, partition: {links: [[n3, n1], [n3, n2]]}}
  - {at: 1250ms, duration: 1050ms, partition: {links: [[n1, n2]]}}
  - {at: 1300ms, duration: 20ms, kill: [n1, n2]}
  # n2 is elected and then isolated.
  - {at: 1300ms, duration: 650ms, partition: {links: [[n1, n3]]}}
  - {when: {node: n2, becomes: leader}, duration: 600ms, partition: {links: [[n2, n3]]}}
  # n1 is elected with n3's vote and sends n2 a snapshot.
  - {at: 1950ms, duration: 495ms, partition: {links: [[n2, n3]]}}
  - {when: {node: n1, becomes: leader}, duration: 1s, partition: {links: [[n1, n3]]}}
  - {at: 2300ms, duration: 500ms, delay: {links: [[n1, n2]], by: 40ms}}
  # n1 is killed before the entries after the snapshot arrive.
  - {at: 2445ms, duration: 1s, kill: n1}
