# A MongoDB replica set, which takes long to start and ten seconds to replace a primary.
target:
  kind: exec
  nodes: 3
  command: [mongod, --replSet=rs, "--dbpath={data}", "--bind_ip={address}", --wiredTigerCacheSizeGB=0.25, --setParameter=featureFlagReduceMajorityWriteLatency=false]
  port: 27017
  ready: {log: Waiting for connections, within: 60s}
  role: {log: 'Replica set state transition.*"newState":"(?<role>\w+)"'}
  quorum: 2
  setup:
    - within: 60s
      mongodb: '{"replSetInitiate": {"_id": "rs", "members": [{nodes:{"_id": {index}, "host": "{address}"}}]}, "$db": "admin"}'
  client:
    mongodb:
      read:
        command: '{"find": "r", "filter": {"_id": {key}}, "readConcern": {"level": "linearizable"}}'
        value: /cursor/firstBatch/0/v
      write: {command: '{"update": "r", "updates": [{"q": {"_id": {key}}, "u": {"v": {value}}, "upsert": true}], "writeConcern": {"w": "majority"}}'}
workload: {kind: register, concurrency: 6, rate: 30}
duration: 15s
