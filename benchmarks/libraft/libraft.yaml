# Canonical's libraft. The server's build selects the version.
target:
  kind: exec
  command: [libraft-server, "{address}", "{nodes}"]
  environment: {SNAPSHOT: "20", TRAILING: "10"}
  vary: {SNAPSHOT: {min: 2, max: 100}, TRAILING: {min: 1, max: 50}}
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
  membership: {joined: {http: "POST /add/{address}"}, remove: {http: "POST /remove/{address}"}, within: 10s,
    environment: {JOIN: "1"}}
  observe:
    - {log: '^applied (?<applied>\d+) digest (?<digest>\w+)'}
    - {log: '^commit (?<commit>\d+)'}
    - {log: '^commit (?<entry>\d+) has term (?<entry_term>\d+)'}
    - {log: 'has term (?<committed_term>\d+) at the leader of term (?<leader_term>\d+)'}
    - {log: '^members (?<members>\S+) at (?<last>\d+)'}
  invariants:
    same-commands: {agree: digest, at: applied}
    commit-index: {never_decreases: commit, per: incarnation}
    committed-entries: {agree: entry_term, at: entry}
    commits-own-term: {holds: committed_term == leader_term, covers: reporting}
    same-members: {agree: members, at: last, covers: reporting}
workload: {kind: register, concurrency: 6, rate: 30}
duration: 10s
faults:
  kinds: [partition, delay, loss, reset, kill, pause, power-loss, slow-disk, full-disk, remove-node]
  slow-disk: [{by: 20ms}, {by: 200ms}]
  interval: 1s
  duration: 1s
  overlap: 2
  admin_hosts: [follower]
limits: {recovery: 15s}
