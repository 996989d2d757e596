# Ben-Or consensus under an adversarial message scheduler.
# Expected: valid.
#
#   duress run examples/adversary.yaml
#
# Four nodes agree on 0 or 1. No message is lost and no node fails, but messages that would bring a
# decision closer are delivered last. No deterministic protocol that tolerates a crash can guarantee
# termination here (Fischer, Lynch and Paterson, 1985). Ben-Or terminates by flipping coins. Without
# them, most instances never decide:
#
#   duress run examples/adversary.yaml --set target.coin=false

target:
  kind: ben-or
  nodes: 4
  retry_after: 600ms

workload: {kind: consensus, concurrency: 8, keys: 2, ops_per_key: 8, values: 2}

duration: 10s

faults:
  - {at: 200ms, duration: 9s, adversary: {hosts: all, by: 30ms}}  # longer than scheduling delays on a busy machine

limits: {min_available: 50}
