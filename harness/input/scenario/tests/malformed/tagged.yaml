target: !!python/object:os.system paxos
