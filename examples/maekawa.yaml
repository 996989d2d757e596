# Maekawa's mutual exclusion on a 3x3 grid.
# Expected: valid.
#
#   duress run examples/maekawa.yaml
#
# A node needs the five votes of its row and column. Any two such quorums intersect, and each node
# votes for one request at a time. To avoid deadlock, a node reclaims its vote when an older request
# arrives. Without this, requests block each other until the clients time out:
#
#   duress run examples/maekawa.yaml --set target.inquire=false

target: {kind: maekawa, nodes: 9}

clients: 3

workload: {kind: lock, concurrency: 9, locks: 1, lease: 2s, hold: 5ms, work: 2ms, fencing: false}

duration: 10s

faults:
  - {at: 2s, duration: 2s, delay: {grudge: halves, by: 15ms, jitter: 10ms, shape: uniform}}
  - {at: 6s, duration: 500ms, pause: n5}

limits: {min_available: 20}
