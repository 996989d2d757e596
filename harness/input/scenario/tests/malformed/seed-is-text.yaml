target: paxos
seed: lucky
