target: paxos
faults: {kinds: {partition: -3}}
