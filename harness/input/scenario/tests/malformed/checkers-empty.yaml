target: paxos
checkers: []
