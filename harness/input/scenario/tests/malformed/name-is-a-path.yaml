name: ../../etc/passwd
target: paxos
