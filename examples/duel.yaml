# Duelling Paxos proposers.
# Expected: valid.
#
#   duress run examples/duel.yaml
#
# An adversary orders messages so that each proposer's prepare preempts the other's accept (Lamport,
# "Paxos Made Simple", 2001, section 2.4). Preempted proposers back off for different times, so one
# succeeds. Without backoff they livelock:
#
#   duress run examples/duel.yaml --set target.back_off=false

target:
  kind: synod
  nodes: 2
  retry_after: 400ms

workload: {kind: consensus, concurrency: 12, keys: 6, ops_per_key: 12, values: 100}

duration: 8s

faults:
  - {at: 200ms, duration: 7s, adversary: {hosts: all, by: 20ms}}  # longer than scheduling delays on a busy machine

limits: {min_available: 50}
