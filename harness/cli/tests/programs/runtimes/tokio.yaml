target: {kind: maelstrom, nodes: 3, command: ["{here}/tokio-node"], serves: broadcast, settle: 2s}
workload: {kind: broadcast, rate: 20}
duration: 20s
faults: [partition, kill, pause]
