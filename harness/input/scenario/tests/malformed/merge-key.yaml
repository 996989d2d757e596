target:
  <<: {kind: paxos}
