# PySyncObj. PYTHONPATH selects the version.
target:
  kind: exec
  command: [/usr/bin/python3, -S, "{here}/server.py", "{address}", "{nodes}"]
  environment: {PYTHONPATH: /usr/lib/python3/dist-packages, SNAPSHOT: "20"}
  vary: {SNAPSHOT: {min: 2, max: 100}}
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
  membership: {add: {http: "POST /add/{address}"}, remove: {http: "POST /remove/{address}"}, within: 10s}
  observe:
    - {log: '^applied (?<applied>\d+) digest (?<digest>\w+)'}
    - {log: '^commit (?<commit>\d+)'}
    - {log: '^commit (?<entry>\d+) has term (?<entry_term>\d+)'}
    - {log: 'has term (?<committed_term>\d+) at the leader of term (?<leader_term>\d+)'}
    - {log: '^log ends at (?<log_end>\d+), commit index at (?<committed>\d+)'}
    - {log: '^member (?<node>\S+) is (?<member>\w+) at (?<last>\d+)'}
    - {log: '^stream (?<stream>\d+) to \S+ match (?<match>\d+) next (?<next>\d+)'}
  invariants:
    same-commands: {agree: digest, at: applied}
    commit-index: {never_decreases: commit, per: incarnation}
    committed-entries: {agree: entry_term, at: entry}
    commits-own-entries: {holds: committed <= log_end}
    commits-own-term: {holds: committed_term == leader_term, covers: reporting}
    same-members: {agree: member, at: [last, node], covers: reporting}
    match-index: {never_decreases: match, per: incarnation, by: [stream], covers: reporting}
    next-index: {holds: next > match, covers: reporting}
workload: {kind: register, concurrency: 6, rate: 30}
duration: 10s
faults:
  kinds: [partition, delay, loss, reset, kill, pause, power-loss, remove-node]
  interval: 1s
  duration: 1s
  overlap: 2
  admin_hosts: [follower]
limits: {recovery: 15s}
