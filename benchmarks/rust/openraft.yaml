# openraft 0.7. The server's build selects the version.
target:
  kind: exec
  command: [openraft-server, "{address}", "{nodes}"]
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
  observe:
    - {log: '^applied (?<applied>\d+) digest (?<digest>\w+)'}
    - {log: '^commit (?<entry>\d+) has term (?<entry_term>\d+)'}
    - {log: '^log ends at (?<log_end>\d+), state machine at (?<machine>\d+)'}
  invariants:
    same-commands: {agree: digest, at: applied}
    committed-entries: {agree: entry_term, at: entry}
    keeps-applied-entries: {holds: log_end >= machine}
workload: {kind: register, concurrency: 6, rate: 30}
duration: 10s
faults:
  kinds: [partition, delay, loss, reset, kill, pause, power-loss, slow-disk]
  slow-disk: [{by: 20ms}, {by: 200ms}]
  interval: 1s
  duration: 1s
  overlap: 2
limits: {recovery: 15s}
