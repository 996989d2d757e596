target: [paxos, quorum]
