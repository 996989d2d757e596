# Record append in a GFS-like store, while a chunkserver is down.
# Expected: valid.
#
#   duress run examples/textbook/gfs.yaml
#
# The master copies the chunks of n3 to another server, under a new version. When n3 returns, its
# copies are stale. Without versions, they are served:
#
#   duress run examples/textbook/gfs.yaml --set target.versions=false  # exits with 1

target: {kind: gfs, nodes: 4, replicas: 3, chunk_size: 16}

workload: {kind: collections, concurrency: 8, rate: 100}

duration: 4s

faults: [{at: 500ms, duration: 1800ms, kill: n3}]
