# PBFT with an injected Byzantine fault.
# Expected: valid.
#
#   duress run examples/liar.yaml
#
# Half of n4's messages are withheld, modified or replaced with earlier messages. PBFT tolerates one
# Byzantine node in four. Paxos tolerates only crashes, and one Byzantine node can make it decide a
# value that was never proposed:
#
#   duress hunt --target synod --faults byzantine

target:
  kind: pbft
  nodes: 4
  traitors: 0

workload: {kind: consensus, concurrency: 6, keys: 6, ops_per_key: 6, values: 1000}

duration: 10s

faults:
  - {at: 1s, duration: 8s, byzantine: {hosts: n4, share: 50%}}
  - {at: 4s, duration: 1s, kill: n1}
