target:
  kind: quorum
  nodes: 3
  read_quorum: 4
