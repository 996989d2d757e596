target: paxos
faults: {kinds: [partition], grudges: []}
