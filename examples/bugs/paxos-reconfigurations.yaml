# Three Paxos nodes and two spares. Nodes are added, removed and replaced during partitions and
# crashes.
# Expected: valid without a planted bug.
#
#   duress hunt examples/bugs/paxos-reconfigurations.yaml --bug quorum-size-not-updated

target:
  kind: paxos
  nodes: 5
  absent: [n4, n5]
  heartbeat: 25ms
  election_timeout: 100ms
  attempt_timeout: 100ms

workload:
  kind: register
  keys: 2

faults:
  kinds: [add-node, remove-node, replace-node, partition, kill]
  overlap: 3
  clients: split
