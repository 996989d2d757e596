# Nine nodes in a square: whoever wants to enter asks its row and its column. Expected: valid.
#
#   duress run examples/maekawa.yaml
#
# Any two of them have a voter in common, who votes for one at a time. So only one gets in, and it takes the votes of five
# nodes instead of all nine. Each can have a part of the votes that the others need; then votes are asked back for whoever
# has waited longest. Without that they wait for each other until their clients give up, and hardly anybody gets in:
#
#   duress run examples/maekawa.yaml --set target.inquire=false

target: {kind: maekawa, nodes: 9}

clients: 3

workload: {kind: lock, concurrency: 9, locks: 1, lease: 2s, hold: 5ms, work: 2ms, fencing: false}

time: 10s

faults:
  - {at: 2s, lasts: 2s, delay: {grudge: halves, by: 15ms, jitter: 10ms, shape: uniform}}
  - {at: 6s, lasts: 500ms, pause: n5}

limits: {min_available: 20}
