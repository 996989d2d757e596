# Five Paxos nodes. Leadership moves from n1 to n2 and back, then n1 receives n3's delayed replies
# to its first ballot.
# Expected: no violation without a planted bug. A trigger then fires in few runs, so a hunt is unknown.
#
#   duress hunt examples/bugs/paxos-five.yaml --bug answers-to-older-ballot-count

target:
  kind: paxos
  nodes: 5
  heartbeat: 20ms
  election_timeout: 100ms
  attempt_timeout: 60ms

workload:
  kind: register
  concurrency: 10

duration: 3s

faults:
  - {at: 0s, duration: 300ms, partition: {links: [[n1, n2], [n1, n3], [n1, n4], [n1, n5]]}}
  # n1 is elected.
  - {at: 300ms, duration: 800ms, partition: {links: [[n2, n3], [n2, n4], [n2, n5], [n3, n4], [n3, n5], [n4, n5]]}}
  # Only n3 receives n1's proposals, and its replies are delayed.
  - {at: 1s, duration: 100ms, partition: {links: [[n1, n2], [n1, n4], [n1, n5]]}}
  - {at: 1s, duration: 100ms, delay: {links: [[n3, n1]], one_way: true, by: 480ms}}
  # n2 is elected and proposes other values, which reach only n4.
  - {at: 1100ms, duration: 400ms, partition: {links: [[n1, n2], [n1, n3], [n1, n4], [n1, n5], [n3, n2], [n3, n4], [n3, n5], [n4, n5]]}}
  - {when: {node: n2, becomes: leader}, duration: 2s, partition: {links: [[n2, n5]]}}
  # n3 and n5 re-elect n1, which receives the delayed replies. n3 is killed before any new proposal arrives.
  - {at: 1500ms, duration: 90ms, partition: {links: [[n1, n2], [n1, n4], [n3, n2], [n3, n4], [n3, n5], [n4, n5]]}}
  - {when: {node: n1, becomes: leader, nth: 2}, duration: 100ms, kill: n3}
  # The remaining majority includes a node that accepted n2's values.
  - {at: 1590ms, duration: 1410ms, partition: {links: [[n1, n2], [n1, n3], [n1, n4], [n5, n2], [n5, n3], [n5, n4]]}}
