target: paxos
faults: {kinds: [crash], crash: [one, all], keep_majority: true}
