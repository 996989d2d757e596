# Five Paxos nodes under simultaneous packet loss, duplication, reordering and corruption.
# Expected: valid.
#
#   duress run examples/paxos-rough-network.yaml
#
# Some corrupted packets have a valid TCP checksum. The nodes detect these with their own checksums
# and treat them as lost. To test many seeds in the simulator:
#
#   duress hunt examples/paxos-rough-network.yaml --runs 1000

target:
  kind: paxos
  nodes: 5

workload:
  kind: register          # reads, writes and compare-and-set, checked for linearizability
  concurrency: 10

duration: 8s

# All five faults are active from 1 s to 6 s.
# Each affects the links between the two sides of its grudge.
faults:
  - {at: 1s, duration: 5s, loss: {grudge: bare-majority, share: 2%}}
  - {at: 1s, duration: 5s, duplicate: {grudge: halves, share: 5%}}
  - {at: 1s, duration: 5s, reorder: {grudge: halves, share: 5%, by: 5ms}}
  - {at: 1s, duration: 5s, corrupt: {grudge: leader-alone, share: 2%}}
  - {at: 1s, duration: 5s, corrupt: {grudge: leader-minority, share: 1%, checksum: right}}
