target: {kind: primary-backup, nodes: 2}
faults:
  - {at: 1s, lasts: 1s, crash: minority}
