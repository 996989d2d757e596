# RabbitMQ, three nodes that are cut apart for longer than they wait for each other.
# Expected as below: valid. A message that was confirmed is on a majority of the nodes (a quorum queue).
#
#   apt-get install rabbitmq-server
#   duress run examples/systems/rabbitmq.yaml
#
# A classic queue with mirrors has another master on each side. When the sides meet again, one of them is thrown
# away (`autoheal`), with all that was confirmed there:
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
time: 30s
limits: {recovery: 1m}           # with `autoheal`, the losing side restarts
faults: [{at: 5s, lasts: 16s, partition: {links: [[n1, n2], [n1, n3]]}}]
