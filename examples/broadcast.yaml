# Active replication over total-order broadcast.
# Expected: valid.
#
#   duress run examples/broadcast.yaml
#
# A sequencer numbers all operations, and three replicas apply them in that order. With FIFO
# broadcast, concurrent operations from different senders can be applied in different orders, so the
# replicas diverge even without faults:
#
#   duress run examples/broadcast.yaml --set target.order=fifo

target: {kind: broadcast, nodes: 3}

workload: {kind: append-log, concurrency: 6, rate: 200}

duration: 10s

faults:
  - {at: 2s, duration: 1s, partition: {links: [[n1, n2]]}}
  - {at: 5s, duration: 1s, kill: n3}
  - {at: 8s, duration: 500ms, kill: n1}
