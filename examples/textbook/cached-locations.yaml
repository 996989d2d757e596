# Files of several chunks in a GFS-like store, while a chunkserver is cut off.
# Expected: valid.
#
#   duress run examples/textbook/cached-locations.yaml
#
# Clients cache the locations of chunks for their appends, which fail unless they reach every current
# replica. A read needs only one replica, so a cached location can lead it to a stale one:
#
#   duress run examples/textbook/cached-locations.yaml --set target.cache_reads=true  # exits with 1

target: {kind: gfs, nodes: 4, replicas: 3, chunk_size: 24, lease: 200ms, repair_every: 10ms, cache_time: 10s, attempt_timeout: 400ms, rpc_timeout: 100ms}

workload: {kind: collections, concurrency: 16, keys: 8, rate: 200}

duration: 4s

faults: [{at: 1s, duration: 2500ms, partition: {links: [{from: n3, to: all}]}}]
