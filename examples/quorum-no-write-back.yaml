# A read that goes backwards. Five replicas, majorities of three, logical tags: quorums overlap,
# and still: without the write-back two reads in a row can see the new value and then the old one.
# Expected: invalid.
#
#   duress run examples/quorum-no-write-back.yaml
#
# How it happens, with n1's lines to n3, n4 and n5 slow:
#
#   1. A client writes through n1. n1 and n2 have the new value at once; to n3, n4 and n5 it is
#      still on its way. Two of five is no quorum, so the write is not acknowledged yet.
#   2. A client reads through n2. n2 asks n3 and n4 as well, and answers with the newest of the
#      three: the new value, from its own disk.
#   3. Then a client reads through n3. n4 and n5 answer it first. All three have the old value,
#      and the old value is what it gets.
#
# Each read met a majority and told the newest it saw. But the second began after the first had
# ended, and went back in time. A read that first stores what it found at a majority can't do that;
# the same schedule is valid with
#
#   duress run examples/quorum-no-write-back.yaml --set target.write_back=true

target:
  kind: quorum
  nodes: 5
  read_quorum: 3
  write_quorum: 3
  timestamps: logical
  write_back: false
  read_repair: false      # repair would close the window sooner, but not always in time

workload:
  kind: register
  concurrency: 25         # five clients at each node
  keys: 20
  mix: {read: 80, write: 20}

time: 10s

faults:
  - at: 1s
    lasts: 8s
    delay:
      links: [[n1, n3], [n1, n4], [n1, n5]]
      one_way: true       # what the others say to n1 arrives at once
      by: 150ms
