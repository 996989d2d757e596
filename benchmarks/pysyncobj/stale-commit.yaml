# PySyncObj 0.3.17 advances a follower's commit index when the first chunk of a snapshot arrives, without comparing
# the logs. A deposed leader then commits the entries that it never replicated. Run this with `--backend sim`.
target:
  kind: exec
  command: [/usr/bin/python3, -S, "{here}/server.py", "{address}", "{nodes}"]
  environment: {PYTHONPATH: /usr/lib/python3/dist-packages, SNAPSHOT: "7"}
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
  observe: [{log: '^commit (?<entry>\d+) has term (?<entry_term>\d+)'}]
  invariants: {committed-entries: {agree: entry_term, at: entry}}
workload: {kind: register, concurrency: 6, rate: 30, keys: 1}
duration: 7s
faults:
  - {at: 200ms, duration: 1s, partition: leader-alone}
  - {at: 1200ms, duration: 1s, partition: leader-alone}
  - {at: 2200ms, duration: 1s, partition: leader-alone}
  - {at: 3200ms, duration: 1s, partition: leader-alone}
  - {at: 4200ms, duration: 1s, partition: leader-alone}
  - {at: 5200ms, duration: 1s, partition: leader-alone}
seed: 1
