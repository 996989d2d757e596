# A Paxos leader with lease reads is paused and partitioned. It resumes after a new election, and
# must not renew its lease from replies that arrived before the partition.
# Expected: valid without a planted bug.
#
#   duress hunt examples/bugs/paxos-lease-pause.yaml --bug lease-counted-from-answer

target:
  kind: paxos
  nodes: 3
  reads: lease
  lease: 300ms
  max_clock_drift_ppm: 100000
  attempt_timeout: 100ms

workload:
  kind: register
  concurrency: 10

duration: 8s

faults:
  - {at: 2s, duration: 1500ms, pause: leader}
  - {at: 2040ms, duration: 4s, partition: leader-alone}
