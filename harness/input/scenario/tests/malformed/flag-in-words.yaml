target: {kind: quorum, write_back: sure}
