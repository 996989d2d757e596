target: quorum
faults: {kinds: [crash], crash: [one, primary]}
