target: {kind: quorum, write_back: yes}
