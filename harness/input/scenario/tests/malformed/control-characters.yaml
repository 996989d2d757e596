target: paxos
name: "a[31mred"
