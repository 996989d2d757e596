target: quorum
faults: {kinds: [kill], kill: [one, leader]}
