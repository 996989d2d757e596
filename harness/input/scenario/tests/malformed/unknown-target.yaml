target: raft
