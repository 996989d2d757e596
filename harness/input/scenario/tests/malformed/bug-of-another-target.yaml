target:
  kind: paxos
  bug: tie-broken-by-arrival
