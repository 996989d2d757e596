target: {kind: primary-backup, failover: fence}
