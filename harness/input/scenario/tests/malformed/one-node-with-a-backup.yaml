target: {kind: primary-backup, nodes: 1}
