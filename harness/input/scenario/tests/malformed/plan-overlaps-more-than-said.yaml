target: paxos
faults: {interval: 2s, duration: 5s, overlap: 2}
