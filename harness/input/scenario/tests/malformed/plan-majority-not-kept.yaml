target: paxos
faults: {kinds: [kill], kill: [one, all], keep_majority: true}
