# Five Paxos nodes. n3 promises n2's ballot while it is still syncing entries from n1. It must not
# acknowledge those entries under n2's ballot.
# Expected: valid without a planted bug. A few seeds are unknown, because a trigger does not fire.
#
#   duress hunt examples/bugs/paxos-slow-disks.yaml --bug acceptance-outlives-promise

target:
  kind: paxos
  nodes: 5
  heartbeat: 20ms
  election_timeout: 100ms
  attempt_timeout: 100ms

workload:
  kind: register
  concurrency: 10

duration: 3s

faults:
  # n1 is elected.
  - {at: 0s, duration: 1s, partition: {links: [[n2, n3], [n2, n4], [n2, n5], [n3, n4], [n3, n5], [n4, n5]]}}
  # Only n3 receives n1's proposals, and syncs them slowly.
  - {at: 1s, duration: 780ms, slow-disk: {hosts: n3, by: 300ms}}
  - {at: 1s, duration: 780ms, partition: {links: [[n1, n2], [n1, n4], [n1, n5], [n3, n4], [n3, n5]]}}
  - {at: 1s, duration: 180ms, partition: {links: [[n4, n5]]}}
  - {at: 1100ms, duration: 680ms, partition: {links: [[n1, n3]]}}
  # n2 is elected with n3's vote, but its proposals reach n3 late.
  - {when: {node: n2, becomes: leader}, duration: 350ms, partition: {links: [[n2, n3]], one_way: true}}
  - {when: {node: n2, becomes: leader}, duration: 600ms, slow-disk: {hosts: n5, by: 1s}}
  # n1, n3 and n5 form the next majority.
  - {at: 1780ms, duration: 50ms, power-loss: [n3, n5]}
  - {at: 1780ms, duration: 1220ms, partition: {links: [[n2, n1], [n2, n3], [n2, n5], [n4, n1], [n4, n3], [n4, n5]]}}
