? [target]
: paxos
