# Two proposers push each other aside. Expected: valid.
#
#   duress run examples/duel.yaml
#
# Each asks for promises that void the other's, and the messages come in the worst order: what would be accepted arrives when
# it is too late for it (Lamport, "Paxos Made Simple", 2001, section 2.4). Who was pushed aside waits here, one longer than
# the other, so one of them gets through. Without that nothing more is decided, and thousands of messages are sent for nothing:
#
#   duress run examples/duel.yaml --set target.back_off=false

target:
  kind: synod
  nodes: 2
  retry_after: 400ms

workload: {kind: consensus, concurrency: 12, keys: 6, ops_per_key: 12, values: 100}

time: 8s

faults:
  - {at: 200ms, lasts: 7s, adversary: {who: all, by: 20ms}}   # longer than a busy machine keeps a node waiting

limits: {min_available: 50}
