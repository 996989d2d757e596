target: paxos
name: café
