target: {kind: primary-backup, nodes: 2, failover: fenced}
faults: {kinds: [crash], keep_majority: true}
