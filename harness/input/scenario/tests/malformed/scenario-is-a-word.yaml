paxos
