target: paxos
---
target: quorum
