# a scenario with a typo
target:
  kind: primary-backup
  fallover: vote
