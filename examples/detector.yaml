# A heartbeat failure detector under pauses and a crash.
# Expected: valid.
#
#   duress run examples/detector.yaml
#
# Four nodes suspect any peer that sends no heartbeat for 1.2 s. n2 pauses repeatedly for up to
# 800 ms, then n3 is killed. The other nodes detect the crash after 1.2 s and never suspect n2.
#
# A shorter timeout detects the crash sooner, but causes false suspicions:
#
#   duress run examples/detector.yaml --set target.timeout=300ms
#
# A failover on a false suspicion causes split brain; see atc-split-brain.yaml.

target: {kind: detector, nodes: 4, timeout: 1200ms}

workload: {kind: suspicions, concurrency: 8, rate: 400, within: 2s}

duration: 15s

faults:
  - {at: 1s, duration: 400ms, pause: n2}
  - {at: 2s, duration: 200ms, pause: n2}
  - {at: 3s, duration: 800ms, pause: n2}
  - {at: 5s, duration: 200ms, pause: n2}
  - {at: 6s, duration: 400ms, pause: n2}
  - {at: 7s, duration: 200ms, pause: n2}
  - {at: 8s, duration: 400ms, pause: n2}
  - {at: 10s, duration: 3s, kill: n3}
