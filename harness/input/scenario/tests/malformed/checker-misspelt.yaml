target: paxos
checkers: [queu]
