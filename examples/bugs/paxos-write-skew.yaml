# Strict serializability on three Paxos nodes. Each transaction reads two registers and writes one.
# Load alone exposes the bug.
# Expected: valid without a planted bug.
#
#   duress hunt examples/bugs/paxos-write-skew.yaml --bug write-skew-let-through

target:
  kind: paxos
  nodes: 3

workload:
  kind: write-skew
  concurrency: 6

duration: 2s
