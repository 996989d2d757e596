target: {kind: primary-backup, nodes: 2}
faults:
  - {at: 1s, duration: 1s, kill: minority}
