# Five Paxos nodes lose power: first a minority, then all.
# Expected: valid.
#
#   duress run examples/power-loss.yaml
#   duress hunt examples/power-loss.yaml
#
# Unlike a process kill, a power loss discards unsynced writes and can tear the last one. Nodes sync
# before replying, so no acknowledged write is lost. Real runs require /dev/fuse.

target:
  kind: paxos
  nodes: 5

workload:
  kind: register
  concurrency: 10

duration: 8s

faults:
  - {at: 1500ms, duration: 1s, power-loss: minority}
  - {at: 4s, duration: 1s, power-loss: {hosts: all, torn: true}}
