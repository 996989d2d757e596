target: paxos
limits: {heal: quorom}
