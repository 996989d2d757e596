target:
  kind: quorum
  snapshot_every: 0
