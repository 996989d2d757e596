# Every link fault, between Redis and its clients.
target:
  kind: exec
  nodes: 1
  command: [redis-server, --protected-mode, "no", --appendonly, "yes", --dir, "{data}"]
  port: 6379
  client: {redis: {add: "SADD all {value}", read: SMEMBERS all}}
workload: {kind: set, rate: 10}
duration: 27s
faults:
  - {at: 1s, duration: 1500ms, partition: {links: [[c1, n1]]}}
  - {at: 3s, duration: 1500ms, delay: {links: [[c1, n1]], by: 50ms, jitter: 20ms}}
  - {at: 5s, duration: 1500ms, loss: {links: [[c1, n1]], share: 20%}}
  - {at: 7s, duration: 1500ms, reorder: {links: [[c1, n1]], share: 20%, by: 10ms}}
  - {at: 9s, duration: 1500ms, duplicate: {links: [[c1, n1]], share: 20%}}
  - {at: 11s, duration: 1500ms, corrupt: {links: [[c1, n1]], share: 20%}}
  - {at: 13s, duration: 1500ms, bandwidth: {links: [[c1, n1]], rate: 1mbit}}
  - {at: 15s, duration: 1500ms, black-hole: {links: [[c1, n1]], above: 576}}
  - {at: 17s, duration: 1500ms, reset: {links: [[c1, n1]]}}
  - {at: 19s, duration: 1500ms, reset: {links: [[c1, n1]], port: 6379, after: 10}}
  - {at: 21s, duration: 1500ms, flap: {links: [[c1, n1]], every: 100ms}}
  - {at: 23s, duration: 1500ms, partition: {links: [[c1, n1]], port: 6379}}
  - {at: 25s, duration: 1500ms, delay: {links: [[c1, n1]], port: 6379, by: 20ms}}
