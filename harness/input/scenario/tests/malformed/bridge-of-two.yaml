target: {kind: primary-backup, nodes: 2}
faults:
  - {at: 1s, lasts: 2s, partition: bridge}
