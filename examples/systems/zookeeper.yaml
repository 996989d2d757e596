# A three-node ZooKeeper ensemble, with a `sync` before each read.
# Expected: valid, except for rare stale reads in version 3.8 (docs/systems.md).
#
#   apt-get install zookeeper
#   duress run examples/systems/zookeeper.yaml
#
# Without `sync`, reads can be stale, as ZooKeeper documents, and the verdict is invalid:
#
#   duress run examples/systems/zookeeper.yaml --set 'target.client.zookeeper.read=get /{key}'
#
# While n1's links are delayed, n2 and n3 form a quorum and n1 receives each write 200 ms late. That is well below
# the 1 s (`tickTime` times `syncLimit`) after which n1 would stop serving.

target:
  kind: exec
  nodes: 3
  prepare: [{run: [sh, -c, "echo {index} >myid"]}]
  command: [java, -Xmx256m, -XX:-UsePerfData, -XX:TieredStopAtLevel=1, -cp, /usr/share/java/zookeeper.jar, org.apache.zookeeper.server.quorum.QuorumPeerMain, "{files}/zoo.cfg"]
  files:
    zoo.cfg: |
      tickTime=200
      initLimit=25
      syncLimit=5
      dataDir={data}
      clientPort=2181
      admin.enableServer=false
      server.1={n1}:2888:3888
      server.2={n2}:2888:3888
      server.3={n3}:2888:3888
  port: 2181
  # ZooKeeper never syncs its first snapshot, and cannot restart if a power loss in its first 30 s empties that file.
  setup: [{on: each, run: [sh, -c, 'test -s "$0" && sync "$0"', "{data}/version-2/snapshot.0"]}]
  observe:
    - command: [bash, -c, 'exec 3<>/dev/tcp/{address}/2181 && echo srvr >&3 && cat <&3']
      pattern: 'Zxid: (?<zxid>0x(?<epoch>[0-9a-f]+)[0-9a-f]{8})\nMode: (?<mode>\w+)'
      interval: 1s
  invariants:
    one-leader: {one_node_per: epoch, where: {mode: leader}}
    zxid: {never_decreases: zxid, where: {mode: leader}}
  client: {zookeeper: {read: "sync get /{key}", write: "set /{key} {value}"}}

workload: {kind: register, rate: 300}

duration: 20s

faults:
  - {at: 1s, duration: 5s, delay: {links: [[n1, n2], [n1, n3]], by: 200ms}}
  - {at: 8s, duration: 3s, partition: isolate-one}
  - {at: 13s, duration: 1s, kill: one}
  - {at: 16s, duration: 3s, pause: one}
