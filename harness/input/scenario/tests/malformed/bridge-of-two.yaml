target: {kind: primary-backup, nodes: 2}
faults:
  - {at: 1s, duration: 2s, partition: bridge}
