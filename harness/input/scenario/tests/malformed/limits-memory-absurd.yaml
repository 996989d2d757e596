target: paxos
limits: {check_memory_mb: 123456789}
