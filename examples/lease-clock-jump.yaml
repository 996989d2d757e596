# Lease reads under a clock jump.
# Expected: invalid (stale reads).
#
#   duress run examples/lease-clock-jump.yaml
#   duress run examples/lease-clock-jump.yaml --backend sim
#
# A Paxos leader serves reads locally while it holds a 3 s lease from a majority. Each node measures
# the lease with its own monotonic clock. At 3 s the leader and some clients are partitioned from
# the followers, whose clocks then jump ahead by 2.5 s.
#
# - The followers consider the lease expired, elect a new leader and accept writes.
# - The old leader still considers its lease valid and serves stale reads.
#
# The leader shortens its lease by `max_clock_drift_ppm`. The jump is 83 % of the lease, so a bound
# of 90 % makes the run valid, at the cost of an effective lease of only 0.3 s:
#
#   duress run examples/lease-clock-jump.yaml --set target.max_clock_drift_ppm=900000

target:
  kind: paxos
  nodes: 3
  reads: lease
  lease: 3s
  election_timeout: 1500ms      # the leader steps down after this long without a quorum
  max_clock_drift_ppm: 10000

clients: 4                      # two stay with the old leader

workload:
  kind: register
  concurrency: 40
  rate: 400
  keys: 3
  mix: {read: 90, write: 10}    # writes to the old leader block their client

duration: 9s

faults:
  - name: cut
    at: 3s
    duration: 3s
    partition: {grudge: leader-alone, clients: split}
  - when: {starts: cut}
    after: 100ms                # let in-flight messages arrive
    duration: 2500ms
    clock-jump: {hosts: followers, by: 2500ms, clocks: monotonic}
