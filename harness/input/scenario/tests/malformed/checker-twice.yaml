target: paxos
checkers: [session, causal, session]
