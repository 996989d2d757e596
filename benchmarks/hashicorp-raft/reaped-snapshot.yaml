# hashicorp/raft 1.5.0 can stop serving for good after its leader has changed a few times. The new leader sends a snapshot
# that is older than a follower's own two. The follower deletes it as the oldest, fails to open it, and so does not catch up.
# The other follower is in the loop of https://github.com/hashicorp/raft/issues/697. Few seeds show both, so hunt with this.
target:
  kind: exec
  command: [hashicorp-raft-server, "{address}", "{nodes}"]
  environment: {SNAPSHOT: "2", TRAILING: "6"}
  cpus: 4
  port: 8000
  quorum: 2
  role: {log: 'became (?<role>\w+) in term (?<term>\d+)'}
  client:
    timeout: 700ms
    probe: read
    http:
      read: {request: "POST /read/{key}", value: body, fails: [409]}
      write: {request: "POST /write/{key}/{value}", fails: [409]}
      cas: {request: "POST /cas/{key}/{from}/{to}", fails: [409]}
workload: {kind: register, concurrency: 6, rate: 30, keys: 4}
duration: 8380ms
faults:
  - {at: 639ms, duration: 1509ms, partition: leader-alone}
  - {at: 2147ms, duration: 2099ms, partition: leader-alone}
  - {at: 4245ms, duration: 1311ms, partition: leader-alone}
  - {at: 5555ms, duration: 1952ms, partition: leader-alone}
log_patterns: {add: [failed to restore snapshot]}
limits: {recovery: 20s}
