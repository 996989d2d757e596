target: paxos
clients: 500
