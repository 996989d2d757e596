target:
  kind: quorum
  nodes: 5
  replicas: 3
  write_quorum: 4
