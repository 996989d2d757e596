# Five Paxos nodes under random network partitions.
# Expected: valid.
#
#   duress run examples/paxos-partitions.yaml
#
# A connected majority elects a leader and keeps serving. Operations on the minority side fail or
# time out, and the history stays linearizable.
#
# With local reads, a partitioned node returns stale values and the run is invalid:
#
#   duress run examples/paxos-partitions.yaml --set target.reads=local

target:
  kind: paxos
  nodes: 5

workload:
  kind: register          # reads, writes and compare-and-set, checked for linearizability
  concurrency: 10

duration: 14s

faults:
  kinds: [partition]
  interval: 3500ms        # average time between partitions
  duration: 2s            # average length of a partition
