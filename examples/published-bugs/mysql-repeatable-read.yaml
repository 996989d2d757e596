# MySQL's default level, REPEATABLE READ, loses updates and shows parts of other transactions.
# https://jepsen.io/analyses/mysql-8.0.34
# Expected: invalid on MySQL 8.0, without any fault. Valid with `begin` set to the level SERIALIZABLE.
#
#   micromamba install -c conda-forge mysql-server=8.0.33
#   duress run examples/published-bugs/mysql-repeatable-read.yaml

target:
  kind: exec
  nodes: 1
  root: false
  prepare: [{run: [mysqld, --no-defaults, --initialize-insecure, "--datadir={data}/db", "--init-file={files}/init.sql"]}]
  command: [mysqld, --no-defaults, "--datadir={data}/db", "--bind-address={address}", "--socket={data}/s", --mysqlx=0, --performance-schema=0]
  files:
    init.sql: |
      CREATE USER me@'%';
      GRANT ALL ON *.* TO me@'%';
      CREATE DATABASE test;
      CREATE TABLE test.lists (id bigint PRIMARY KEY, list text);
  port: 3306
  ready: {within: 2m}
  client:
    login: user=me database=test
    mysql:
      begin: SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; BEGIN
      read: SELECT list FROM lists WHERE id = {key}
      append: INSERT INTO lists VALUES ({key}, {value}) ON DUPLICATE KEY UPDATE list = CONCAT(list, ',', {value})

workload: {kind: list-append, rate: 100, isolation: repeatable-read}

duration: 8s

faults: none
