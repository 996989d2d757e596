# Overlapping quorums without write-back.
# Expected: invalid (a read returns an older value than an earlier read).
#
#   duress run examples/quorum-no-write-back.yaml
#
# There are five replicas with R = W = 3. Messages from n1 to n3, n4 and n5 are delayed.
#
# - A write through n1 reaches n1 and n2. It has no quorum yet and stays pending.
# - A read from n2, n3 and n4 returns the new value.
# - A later read from n3, n4 and n5 returns the old value.
#
# If each read stores its result on a majority before returning, the run is valid:
#
#   duress run examples/quorum-no-write-back.yaml --set target.write_back=true

target:
  kind: quorum
  nodes: 5
  read_quorum: 3
  write_quorum: 3
  timestamps: logical
  write_back: false
  read_repair: false      # read repair would narrow the window, but not close it

workload:
  kind: register
  concurrency: 25         # five clients per node
  keys: 20
  mix: {read: 80, write: 20}

duration: 10s

faults:
  - at: 1s
    duration: 8s
    delay:
      links: [[n1, n3], [n1, n4], [n1, n5]]
      one_way: true       # messages to n1 are not delayed
      by: 150ms
