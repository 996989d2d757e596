target: {kind: quorum, nodes: 3, replicas: 5}
