target: quorum
faults:
  - {when: {node: n2, becomes: primary}, lasts: 1s, crash: one}
