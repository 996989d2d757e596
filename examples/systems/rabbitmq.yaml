# A three-node RabbitMQ cluster, partitioned for longer than `net_ticktime`.
# Expected: valid. A quorum queue confirms a message once a majority has stored it.
#
#   apt-get install rabbitmq-server
#   duress run examples/systems/rabbitmq.yaml
#
# A mirrored classic queue has a master on each side of the partition. `autoheal` then discards one side,
# including its confirmed messages:
#
#   duress run examples/systems/rabbitmq.yaml --set 'target.client.amqp={enqueue: "publish {key}", dequeue: "get {key}"}' \
#     --set workload.depth=1000 --set workload.mix.enqueue=100 --set target.environment.PARTITIONS=autoheal

target:
  kind: exec
  nodes: 3
  command: [/usr/lib/rabbitmq/bin/rabbitmq-server]
  environment:
    HOME: "{data}"                  # where Erlang keeps its cookie
    PARTITIONS: ignore              # quorum queues recover through Raft; `autoheal` can leave a node stopped
    RABBITMQ_NODENAME: rabbit@{name}
    RABBITMQ_CONFIG_FILE: "{files}/rabbitmq.conf"
    RABBITMQ_MNESIA_BASE: "{data}"
    RABBITMQ_LOG_BASE: "{data}"
    RABBITMQ_ENABLED_PLUGINS_FILE: "{data}/none"
    RABBITMQ_LOGS: "-"
    RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: -setcookie me
  templates: ["{here}/rabbitmq.conf", "{here}/rabbitmq.json"]
  port: 5672
  ready: {within: 4m}
  client:
    amqp: {enqueue: "publish {key} quorum", dequeue: "get {key} quorum"}
    timeout: 4s

workload: {kind: queue, rate: 100, keys: 1, ops_per_key: 1000}
checkers: [total-queue]
duration: 30s
limits: {recovery: 1m}           # with `autoheal`, the losing side restarts
faults: [{at: 5s, duration: 16s, partition: {links: [[n1, n2], [n1, n3]]}}]
