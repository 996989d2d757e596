target: paxos
worklod: register
