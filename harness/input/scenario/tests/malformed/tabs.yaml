target:
	kind: paxos
