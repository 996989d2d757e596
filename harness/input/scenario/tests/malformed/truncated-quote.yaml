target: paxos
name: "half of a na