# Three MySQL servers with group replication. The primary is cut off, replaced, and joins again.
# Expected: valid. With CONSISTENCY=EVENTUAL, which is MySQL's default, reads are stale.
#
#   micromamba install -c conda-forge mysql-server=8.0.33 mysql-client=8.0.33
#   duress run examples/systems/mysql-group.yaml

target:
  kind: exec
  nodes: 3
  root: false
  environment: {CONSISTENCY: BEFORE}
  prepare: [{run: [mysqld, --no-defaults, --initialize-insecure, "--datadir={data}/db", "--init-file={files}/init.sql"]}]
  command: [sh, -c, 'exec mysqld --defaults-file={files}/my.cnf --group-replication-consistency=$CONSISTENCY']
  files:
    init.sql: |
      CREATE USER me IDENTIFIED WITH mysql_native_password;
      GRANT ALL ON *.* TO me;
      CREATE DATABASE test;
      CREATE TABLE test.registers (id varchar(20) PRIMARY KEY, value bigint);
    my.cnf: |
      [mysqld]
      datadir={data}/db
      socket=/tmp/mysql.sock
      mysqlx=0
      server-id={index}
      report-host={address}
      gtid-mode=ON
      enforce-gtid-consistency=ON
      plugin-load-add=group_replication.so
      group-replication-group-name=aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa
      group-replication-start-on-boot=OFF
      group-replication-local-address={address}:33061
      group-replication-group-seeds={nodes:{address}:33061}
      group-replication-member-expel-timeout=0
  port: 3306
  ready: {within: 2m}
  after: [n1]                       # a member that joins before any donor is online waits for a minute
  setup:
    - on: n1
      within: 1m
      run: [mysql, -uroot, -S/tmp/mysql.sock, -e, "SET GLOBAL group_replication_bootstrap_group=ON;
            START GROUP_REPLICATION USER='me'; SET GLOBAL group_replication_bootstrap_group=OFF"]
    - {on: n2, within: 1m, run: [mysql, -uroot, -S/tmp/mysql.sock, -e, "START GROUP_REPLICATION USER='me'"]}
    - {on: n3, within: 1m, run: [mysql, -uroot, -S/tmp/mysql.sock, -e, "START GROUP_REPLICATION USER='me'"]}
  role: {log: 'This server is working as (?<role>primary|secondary) member'}
  client:
    login: user=me database=test
    mysql:
      read: SELECT value FROM registers WHERE id = {key}
      write: INSERT INTO registers VALUES ({key}, {value}) ON DUPLICATE KEY UPDATE value = {value}
      cas: UPDATE registers SET value = {to} WHERE id = {key} AND value = {from}

workload: {kind: register, rate: 40, concurrency: 6}

duration: 25s

limits: {recovery: 1m}

faults: [{at: 5s, duration: 14s, partition: leader-alone}]
