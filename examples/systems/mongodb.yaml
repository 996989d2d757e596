# A MongoDB replica set of three nodes.
# Expected: valid. Writes that a majority acknowledged survive a failover, and all members end with the same `dbHash`.
#
#   micromamba install -c conda-forge mongodb
#   duress run examples/systems/mongodb.yaml
#
# The partition separates the primary from the other nodes but not from its clients. With `w: 1` it acknowledges writes
# until it steps down, and rolls them back when it rejoins:
#
#   duress run examples/systems/mongodb.yaml --set "target.client.mongodb.add.command='{
#     \"insert\": \"set\", \"documents\": [{\"_id\": {value}}], \"writeConcern\": {\"w\": 1}}'"
#
# For `--backend sim`, add `--setParameter=featureFlagReduceMajorityWriteLatency=false` to the command. Otherwise a new
# primary spins in a loop that counts.

target:
  kind: exec
  nodes: 3
  command: [mongod, --replSet=rs, "--dbpath={data}", "--bind_ip={address}", --wiredTigerCacheSizeGB=0.25]
  port: 27017
  ready: {log: Waiting for connections, within: 60s}
  role: {log: 'Replica set state transition.*"newState":"(?<role>\w+)"'}
  quorum: 2
  setup:
    - within: 60s
      mongodb: >-
        {"replSetInitiate": {"_id": "rs", "members": [{nodes:{"_id": {index}, "host": "{address}"}}],
        "settings": {"electionTimeoutMillis": 2000, "heartbeatIntervalMillis": 500}}, "$db": "admin"}
  client:
    mongodb:
      add: {command: '{"insert": "set", "documents": [{"_id": {value}}], "writeConcern": {"w": "majority"}}'}
      read: {command: '{"distinct": "set", "key": "_id", "readConcern": {"level": "linearizable"}}', value: /values}
      # Probes use `write`, so the workload starts only when a majority replicates.
      write: {command: '{"insert": "probes", "documents": [{"_id": {key}}], "writeConcern": {"w": "majority"}}'}
  final_checks:
    dbhash: {run: {mongodb: '{"dbHash": 1}', match: '"md5":"(\w+)"'}, within: 30s}

workload: {kind: set, rate: 100}

checkers: [set-final]               # only the primary serves reads; dbHash compares the replicas

duration: 16s

limits: {recovery: 60s}

faults: [{at: 4s, duration: 8s, partition: leader-alone}]
