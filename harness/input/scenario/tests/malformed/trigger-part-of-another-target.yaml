target: quorum
faults:
  - {when: {node: n2, becomes: leader}, duration: 1s, kill: one}
