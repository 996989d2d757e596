# hashicorp/raft. There is no full-disk, because the library panics by design if it cannot store its term.
target:
  kind: exec
  command: [hashicorp-raft-server, "{address}", "{nodes}"]
  environment: {SNAPSHOT: "20", TRAILING: "10"}
  vary: {SNAPSHOT: {min: 2, max: 100}, TRAILING: {min: 1, max: 50}, cpus: {values: [1, 4]}}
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
  actions: {transfer: {run: {http: POST /transfer}}}
  membership: {joined: {http: "POST /add/{address}"}, remove: {http: "POST /remove/{address}"}, within: 10s,
    environment: {JOIN: "1"}}
  observe:
    - {log: '^applied (?<applied>\d+) digest (?<digest>\w+)'}
    - {log: '^commit (?<entry>\d+) has term (?<entry_term>\d+)'}
  invariants:
    same-commands: {agree: digest, at: applied}
    committed-entries: {agree: entry_term, at: entry}
workload: {kind: register, concurrency: 6, rate: 30}
duration: 10s
faults:
  kinds: [partition, delay, loss, reset, kill, pause, stall, power-loss, slow-disk, remove-node, transfer]
  slow-disk: [{by: 20ms}, {by: 200ms}]
  interval: 1s
  duration: 1s
  overlap: 2
  admin_hosts: [follower]
limits: {recovery: 20s}  # the leader's backoff reaches 10 s
