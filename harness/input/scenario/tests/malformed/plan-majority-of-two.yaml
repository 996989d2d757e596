target: {kind: primary-backup, nodes: 2, failover: fenced}
faults: {kinds: [kill], keep_majority: true}
