# Lease reads while the leader's virtual machine is migrated.
# Expected: invalid (stale reads).
#
#   duress run examples/lease-suspend.yaml
#   duress run examples/lease-suspend.yaml --backend sim
#
# A Paxos leader serves reads locally while it holds a 1 s lease from a majority. At 3 s its machine
# is suspended for three seconds, which also stops its clocks.
#
# - The lease expires on the followers, which elect a new leader and accept writes.
# - The old leader resumes with time left on its lease and serves stale reads.
#
# No drift bound covers a stopped clock. With `pause` instead of `suspend`, the clock keeps running
# and the leader sees that its lease has expired. Reads that a majority confirms are safe in both
# cases:
#
#   duress run examples/lease-suspend.yaml --set target.reads=log

target:
  kind: paxos
  nodes: 3
  reads: lease
  lease: 1s
  election_timeout: 600ms       # the leader steps down after this long without a quorum

clients: 4                      # two stay with the old leader

workload:
  kind: register
  concurrency: 40
  rate: 400
  keys: 3
  mix: {read: 90, write: 10}    # writes to the old leader block their client

duration: 9s

faults:
  - name: moved                 # the network recovers after the machine resumes
    at: 3s
    duration: 4s
    partition: {grudge: leader-alone, clients: split}
  - when: {starts: moved}
    after: 20ms
    duration: 3s
    suspend: leader
