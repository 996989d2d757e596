target:
  kind: quorum
  read-quorum: 2
