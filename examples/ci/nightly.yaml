# Long hunts for a scheduled job. No entry sets `seed`, so every night tests new seeds.
# The hunts add up to 90 minutes, which fits the job's time limit even on a single shard.
name: nightly
runs:
  - scenario: ../paxos-crashes.yaml
    hunt: 30m
  - scenario: ../paxos-partitions.yaml
    hunt: 30m
  - scenario: ../quorum-r2w2.yaml
    hunt: 30m
