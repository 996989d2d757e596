target: paxos
checkers:
  - kind: semaphore
    permit: 3
