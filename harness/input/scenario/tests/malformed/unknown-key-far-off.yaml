target: paxos
colour: blue
