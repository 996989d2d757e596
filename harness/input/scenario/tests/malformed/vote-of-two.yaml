target:
  kind: primary-backup
  nodes: 2
  failover: vote
