# Three replicas with overlapping quorums (R = W = 2).
# Expected: valid.
#
#   duress run examples/quorum-r2w2.yaml
#
# Linearizability also requires two more steps (Attiya, Bar-Noy and Dolev, "Sharing memory robustly
# in message-passing systems", JACM 1995):
#
# - A write reads the highest tag from a quorum and uses a higher one (`timestamps: logical`).
# - A read stores its result on a quorum before returning (`write_back: true`); see
#   quorum-no-write-back.yaml.

target:
  kind: quorum
  nodes: 3
  read_quorum: 2
  write_quorum: 2
  timestamps: logical
  write_back: true

workload:
  kind: register          # quorum registers do not support compare-and-set
  concurrency: 10

duration: 12s

faults:
  kinds: [partition, pause]
  interval: 3s
  duration: 1500ms
