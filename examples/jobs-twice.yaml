# A job queue that does not deduplicate retries.
# Expected: invalid (a job is enqueued or delivered twice).
#
#   duress run examples/jobs-twice.yaml
#
# Packet loss makes clients retry. The service should recognize a retry by its sequence number and
# return the cached reply, but a planted bug executes the request again. A queue exposes this more
# readily than a register, because its operations are not idempotent.
#
# Without the bug, the run is valid:
#
#   duress run examples/jobs-twice.yaml --bug none

target:
  kind: paxos
  nodes: 3
  bug: retry-applied-twice

workload:
  kind: queue
  rate: 500

duration: 8s

faults:
  - at: 1s
    duration: 5s
    loss: {links: [{from: c1, to: all}, {from: c2, to: all}], share: 20%}
