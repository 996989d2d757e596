target: paxos
faults: {kinds: {partition: 3, crush: 1}}
