target: paxos
workload: {concurrency: 4000000000}
