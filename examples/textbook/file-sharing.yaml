# File search through superpeers, one of which fails.
# Expected: valid.
#
#   duress run examples/textbook/file-sharing.yaml
#
# Each peer uses two superpeers. Searches find nothing while the only superpeer, or Napster's index,
# is down:
#
#   duress run examples/textbook/file-sharing.yaml --set target.superpeers=1  # exits with 1
#   duress run examples/textbook/file-sharing.yaml --set target.overlay=napster  # exits with 1
#
# If indexes confirm their misses, a search that reaches none is indeterminate instead:
#
#   duress run examples/textbook/file-sharing.yaml --set target.overlay=napster --set target.confirm_misses=true
#
# Gnutella has no such node, but a query reaches only the peers within its TTL:
#
#   duress run examples/textbook/file-sharing.yaml --set target.overlay=gnutella --set faults=none
#   duress run examples/textbook/file-sharing.yaml --set target.overlay=gnutella --set faults=none --set target.ttl=1  # exits with 1

target: {kind: file-sharing, nodes: 6, overlay: superpeers}

workload: {kind: objects, concurrency: 6, rate: 50}

duration: 3s

faults: [{at: 1s, duration: 1800ms, kill: s1}]
