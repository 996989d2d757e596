# Exactly-once RPC with lost replies and server restarts.
# Expected: valid.
#
#   duress run examples/calls.yaml
#
# Clients increment a counter and retry on timeout, because a lost request looks the same as a lost
# reply. The server deduplicates retries with a reply cache on disk. With an in-memory cache, a
# retry after a restart is counted twice:
#
#   duress run examples/calls.yaml --set target.deduplication=memory
#
# With `--set target.retry=false`, calls execute at most once, but many outcomes are indeterminate.

target: {kind: calls}

clients: 3

workload: {kind: counter, concurrency: 9}

duration: 10s

faults:
  - {at: 1s, times: 4, every: 2s, duration: 300ms, kill: n1}
  - {at: 2s, times: 4, every: 2s, duration: 400ms, partition: {links: [{from: n1, to: c1}], one_way: true}}
