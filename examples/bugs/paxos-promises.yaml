# Three Paxos nodes. The link n1-n3 is cut, and n2 has a slow disk. When n3 is elected, n2 loses
# power and can then reach only n1. Its Paxos promise to n3 must survive.
# Expected: no violation without a planted bug. A trigger then fires in few runs, so a hunt is unknown.
#
#   duress hunt examples/bugs/paxos-promises.yaml --bug promise-before-durable

target:
  kind: paxos
  nodes: 3
  heartbeat: 25ms
  election_timeout: 100ms
  attempt_timeout: 100ms

workload:
  kind: register
  concurrency: 3
  keys: 2

duration: 9s

faults:
  - {at: 1s, duration: 8s, partition: {links: [[n1, n3]]}}
  - {at: 1s, duration: 8s, slow-disk: {hosts: n2, by: 15ms}}
  - {when: {node: n3, becomes: leader}, duration: 20ms, power-loss: n2}
  - {when: {node: n3, becomes: leader}, duration: 1s, partition: {links: [[n2, n3]]}}
