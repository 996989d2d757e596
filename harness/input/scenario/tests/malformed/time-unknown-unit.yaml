target: paxos
time: 3 moons
