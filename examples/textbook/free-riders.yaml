# A swarm in which two of twelve peers never upload.
# Expected: valid.
#
#   duress run examples/textbook/free-riders.yaml
#
# Peers prefer the neighbours that upload to them, so free riders get only the optimistic uploads.
# Without tit-for-tat, they download as fast as everyone else:
#
#   duress run examples/textbook/free-riders.yaml --set target.tit_for_tat=false  # exits with 1

target: {kind: swarm, nodes: 12, pieces: 64, free_riders: 2}

workload: {kind: download, concurrency: 12, rate: 100, reciprocity: true}

duration: 6s

faults: none
