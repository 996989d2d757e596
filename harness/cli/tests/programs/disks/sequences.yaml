# Generated sequences of file operations, each of which ends with a power loss during a slow sync.
target:
  kind: exec
  nodes: 2
  command: [sh, "{here}/sequences.sh", "{here}", "{name}"]
  environment: {IGNORE_TIMES: "1"}
  ready: {log: started}
  client: {command: [sh, "{here}/client.sh"]}
workload: {kind: register, rate: 2, concurrency: 1, mix: {read: 1}}
duration: 20s
faults:
  - {at: 0s, duration: 20s, slow-disk: {hosts: all, by: 1m, files: now/stalled}}
  - {at: 0s, duration: 20s, sync-fails: {hosts: all, files: now/b}}
  - {at: 0s, duration: 20s, full-disk: {hosts: all, files: now/c}}
  - {at: 1s, duration: 50ms, power-loss: {hosts: all, model: MODEL}}
  - {when: {node: n1, logs: "^0,.*pending,"}, after: 400ms, times: 12, duration: 50ms, power-loss: {hosts: n1, model: MODEL}}
  - when: {node: n2, logs: "^0,.*pending,"}
    after: 400ms
    times: 12
    duration: 50ms
    power-loss: {hosts: n2, model: MODEL, torn: true, reorder: true}
