target: paxos
checkers: [session, {permits: 3}]
