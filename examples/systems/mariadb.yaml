# A three-node MariaDB Galera cluster, with list-append transactions and no faults.
# Expected: invalid. Updates are lost although all nodes certify every transaction.
#
#   apt-get install mariadb-server galera-4 rsync
#   duress run examples/systems/mariadb.yaml

target:
  kind: exec
  nodes: 3
  root: false                       # as root, rsync would switch to the user `nobody`
  prepare: [{run: [mariadb-install-db, --no-defaults, "--datadir={data}/db"]}]
  command:
    - sh
    - -c
    - '[ {name} != n1 ] || [ -e begun ] || new=--wsrep-new-cluster; touch begun; exec mariadbd "$@" $new'
    - mariadbd
    - --defaults-file={files}/galera.cnf
  templates: ["{here}/galera.cnf"]
  port: 3306
  ready: {within: 2m}
  setup: [{run: [mariadb, -h, "{address}", -e, "CREATE TABLE test.lists (id bigint PRIMARY KEY, list text)"]}]
  client:
    login: user=me
    mysql:
      read: SELECT CONCAT('[', list, ']') FROM test.lists WHERE id = {key}
      append: INSERT INTO test.lists VALUES ({key}, {value}) ON DUPLICATE KEY UPDATE list = CONCAT(list, ',', VALUES(list))

workload: {kind: list-append, rate: 200, isolation: snapshot-isolation}
duration: 15s
faults: none
