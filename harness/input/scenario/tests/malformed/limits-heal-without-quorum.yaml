target: {kind: primary-backup, failover: timeout}
limits: {heal: quorum}
