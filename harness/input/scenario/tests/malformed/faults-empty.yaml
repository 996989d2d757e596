target: paxos
faults:
