# PBFT with one Byzantine node in four, on an unreliable network.
# Expected: valid.
#
#   duress run examples/pbft.yaml
#
# For each key, a leader proposes a value, and three matching votes decide it. The traitor sends
# conflicting messages. When it is the leader, the others time out and change the view. Unlike
# generals.yaml, this needs no synchronous rounds, so it also survives a partition, a pause and a
# crash.
#
# With two traitors, two quorums can overlap only in traitors and decide different values:
#
#   duress run examples/pbft.yaml --set target.traitors=2

target:
  kind: pbft
  nodes: 4
  traitors: 1

workload: {kind: consensus, concurrency: 6, keys: 6, ops_per_key: 6, values: 1000}

duration: 12s

faults:
  - {at: 2s, duration: 1s, partition: {links: [[n1, n2]]}}
  - {at: 5s, duration: 1s, pause: n2}
  - {at: 8s, duration: 1s, kill: n3}
