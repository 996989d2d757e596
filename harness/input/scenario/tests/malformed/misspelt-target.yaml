target:
  kind: primary_backup
