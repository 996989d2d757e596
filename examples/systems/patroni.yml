# Configuration template for examples/systems/patroni.yaml. Placeholders are expanded for each node.
scope: main
name: {name}
restapi: { listen: "{address}:8008", connect_address: "{address}:8008" }
etcd3: { hosts: "{nodes:{address}:2379}" }
bootstrap:
  dcs: { ttl: 5, loop_wait: 1, retry_timeout: 2, synchronous_mode: WAIT }
  initdb: [encoding: UTF8]
postgresql:
  listen: "{address}:5432"
  connect_address: "{address}:5432"
  data_dir: {data}/db
  bin_dir: /usr/lib/postgresql/15/bin
  pgpass: {data}/pgpass
  parameters: { unix_socket_directories: "" }
  pg_hba: [host all all all trust, host replication all all trust]
  authentication: { superuser: { username: me }, replication: { username: copier } }
