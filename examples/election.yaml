# Leader election under partitions, a crash and a pause.
# Expected: valid.
#
#   duress run examples/election.yaml
#
# Five nodes run the bully algorithm: a node that suspects the leader takes over if no
# higher-numbered node responds. The leader issues unique IDs. In this variant it also needs a
# majority for its term and for each ID.
#
# The textbook algorithm has no majority vote, so a partition produces two leaders:
#
#   duress run examples/election.yaml --set target.votes=false
#
# Ring election (Chang and Roberts) fails in the same way:
#
#   duress run examples/election.yaml --set target.by=ring --set target.votes=false

target:
  kind: election
  nodes: 5

workload: {kind: unique-ids, concurrency: 6, rate: 400}

duration: 13s

faults:
  - {at: 2s, duration: 2s, partition: majority-minority}
  - {at: 5s, duration: 2s, partition: leader-alone}
  - {at: 8s, duration: 1s, kill: leader}
  - {at: 10s, duration: 1500ms, pause: leader}
