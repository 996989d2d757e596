//! Tests of the MySQL client against real servers.

use std::path::Path;
use std::process::Command;

use super::*;
use crate::config::{Config, TlsOptions};
use crate::sql::tests::{Suite, execute};
use crate::test_servers::{Client, Server, block_on, certificates, config, eventually, free_address};

const LOGIN: &str = "user=root database=test";
const GALERA: &str = "/usr/lib/galera/libgalera_smm.so";
const UPSERT: &str = "ON DUPLICATE KEY UPDATE v = VALUES(v)";

/// A starting server deletes the temporary tables that it finds, so each server needs its own directory for them.
fn tmpdir(folder: &Path) -> String {
    format!("--tmpdir={}", folder.display())
}

/// The servers run as root only on request, and no other user may make that request.
fn user() -> Option<&'static str> {
    nix::unistd::geteuid().is_root().then_some("--user=root")
}

/// Starts a Galera cluster of one node.
fn server(folder: &Path) -> Server {
    let data = format!("--datadir={}/db", folder.display());
    let made = Command::new("mariadb-install-db")
        .args(["--no-defaults", "--auth-root-authentication-method=normal", &data, &tmpdir(folder)])
        .args(user())
        .output()
        .unwrap();
    assert!(made.status.success(), "{made:?}");
    Server::start(|port| {
        let group = free_address();
        let mut command = Command::new("mariadbd");
        command.arg("--no-defaults").args(user()).args([
            "--bind-address=127.0.0.1",
            "--innodb-lock-wait-timeout=1",
            "--innodb-flush-log-at-trx-commit=0",
            "--character-set-server=utf8mb4",
            &data,
            &tmpdir(folder),
        ]);
        command.arg(format!("--port={port}")).arg(format!("--socket={}/socket", folder.display()));
        command.args([
            "--wsrep-on=ON",
            "--binlog-format=ROW",
            "--wsrep-cluster-address=gcomm://",
            "--wsrep-new-cluster",
        ]);
        command.args(["cert", "key"].map(|name| format!("--ssl-{name}={}/{name}.pem", folder.display())));
        command.arg(format!("--wsrep-provider={GALERA}"));
        command.arg(format!("--wsrep-provider-options=gmcast.listen_addr=tcp://{group}"));
        command
    })
}

#[duress_testkit::requires("mariadbd", "/usr/lib/galera/libgalera_smm.so", "openssl")]
#[test]
fn a_real_mariadb_is_read_correctly() {
    let folder = tempfile::tempdir().unwrap();
    let tls = certificates(folder.path());
    let server = server(folder.path());
    block_on(async {
        let mut admin = eventually(async || server.open::<Mysql>(LOGIN).await).await;
        // Galera rejects statements until the cluster has formed.
        eventually(async || execute(&mut admin, "CREATE TABLE t (k varchar(9) PRIMARY KEY, v int)").await).await;
        provoke_definite_errors(&server).await;
        let mut suite = Suite { server: &server, login: LOGIN, admin };
        suite.execute("ALTER DATABASE test CHARACTER SET utf8mb4").await;
        suite.check_common_behaviour(UPSERT).await;
        check_batches_and_warnings(&mut suite).await;
        check_logins(&mut suite, "IDENTIFIED BY 'a secret'", tls).await;
    });
}

/// MariaDB has no `caching_sha2_password`. Debian has no MySQL, so `MYSQLD` names the `mysqld` of MySQL 8 or newer.
#[duress_testkit::requires("$MYSQLD", "openssl")]
#[test]
fn a_real_mysql_is_read_correctly() {
    let program = std::env::var_os("MYSQLD").expect("MYSQLD is set");
    let folder = tempfile::tempdir().unwrap();
    let tls = certificates(folder.path());
    let mysqld = || {
        let mut command = Command::new(&program);
        command.arg("--no-defaults").args(user()).arg(format!("--datadir={}/db", folder.path().display()));
        command.arg(tmpdir(folder.path()));
        command
    };
    let made = mysqld().arg("--initialize-insecure").output().unwrap();
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    let server = Server::start(|port| {
        let mut command = mysqld();
        command.args(["--bind-address=127.0.0.1", "--mysqlx=OFF", "--socket=socket", "--skip-log-bin"]);
        command.args(["cert", "key"].map(|name| format!("--ssl-{name}={}/{name}.pem", folder.path().display())));
        command.arg(format!("--port={port}"));
        command
    });
    block_on(async {
        let admin = eventually(async || server.open::<Mysql>("user=root").await).await;
        let mut suite = Suite { server: &server, login: LOGIN, admin };
        suite.execute("CREATE DATABASE test; USE test").await;
        suite.check_common_behaviour(UPSERT).await;
        check_batches_and_warnings(&mut suite).await;
        check_logins(&mut suite, "IDENTIFIED WITH caching_sha2_password BY 'a secret'", tls).await;
    });
}

async fn check_batches_and_warnings(suite: &mut Suite<'_, Mysql>) {
    suite.execute("CREATE PROCEDURE two(a int, b int) BEGIN UPDATE r SET v = a; UPDATE r SET v = b; END").await;
    let counted = "UPDATE r SET v = {to} WHERE v = {from}; SELECT ROW_COUNT()";
    let cut = "SET group_concat_max_len = 4; SELECT GROUP_CONCAT(v, '23456') FROM r";
    for (template, op, expected, afterwards) in [
        // Each statement of a batch or a procedure commits by itself.
        ("UPDATE r SET v = 2; INSERT INTO r VALUES ('k', 2)", "write k 2", "info 1062: Duplicate entry", 2),
        ("INSERT INTO r VALUES ('k', 2); UPDATE r SET v = 2", "write k 2", "fail 1062: Duplicate entry", 1),
        ("CALL two(2, -1)", "write k 2", "info", 2),
        ("CALL two(3, 2)", "write k 2", "ok", 2),
        (counted, "cas k [1,2]", "ok", 2),
        (counted, "cas k [3,2]", "fail not-done", 1),
        (cut, "read k", "info truncated: 1260", 1),
        (&format!("BEGIN; {cut}; COMMIT"), "read k", "info truncated", 1),
        ("SET sql_mode = ''; UPDATE r SET v = {value}", "write k 9999999999", "info truncated: 1264", 2_147_483_647),
    ] {
        suite.check(template, op, expected, afterwards).await;
    }
    suite.execute("CREATE TABLE kept (v int PRIMARY KEY) ENGINE = MyISAM").await;
    let twice = "BEGIN; INSERT INTO kept VALUES (1); INSERT INTO kept VALUES (1); COMMIT";
    suite.check(twice, "write k 1", "info 1062", 1).await;

    let client =
        suite.client("echo", &[("put", "SET sql_mode = 'NO_BACKSLASH_ESCAPES'; SELECT 1"), ("echo", "SELECT {value}")]);
    client.check("put k 1", "ok").await;
    client.check(r#"echo - "a\\'b""#, r#"ok "a\\'b""#).await;
}

async fn check_logins(suite: &mut Suite<'_, Mysql>, identified: &str, tls: TlsOptions) {
    suite
        .execute(&format!(
            "CREATE USER plain@localhost {identified}; CREATE USER secure@localhost {identified} REQUIRE SSL"
        ))
        .await;
    let denied = "fail unreachable: 1045: Access denied";
    // `caching_sha2_password` takes a shorter path on the second login.
    for (login, tls, expected) in [
        ("user=plain password='a secret'", None, "ok 1"),
        ("user=plain password='a secret'", None, "ok 1"),
        ("user=plain password=wrong", None, denied),
        ("user=secure password='a secret'", Some(TlsOptions { identity: None, ..tls }), "ok 1"),
        ("user=secure password='a secret'", None, denied),
    ] {
        let config = Config { tls, ..config(suite.server, login, &[("echo", "SELECT {value}")]) };
        Client::<Mysql>::with_config(&[suite.server], "echo", config).check("echo - 1", expected).await;
    }
}

async fn provoke_definite_errors(server: &Server) {
    let mut one: Mysql = server.open(LOGIN).await.unwrap();
    let mut other: Mysql = server.open(LOGIN).await.unwrap();
    for statement in ["INSERT INTO t VALUES ('a', 1), ('b', 1)", "CREATE USER me", "GRANT ALL ON test.* TO me"] {
        execute(&mut one, statement).await.unwrap();
    }
    let mut proven = Vec::new();
    // `entry` is an error number of four digits, or the prefix of an SQLSTATE.
    let mut refused = |seen: Result<(), Failure>, entry: &'static str| {
        let seen = seen.unwrap_err();
        assert!(seen.definite && seen.reusable, "{entry}: {seen:?}");
        assert!(entry.len() != 4 || seen.message.starts_with(entry), "{entry}: {seen:?}");
        proven.push(entry);
    };
    refused(execute(&mut one, "INSERT INTO t VALUES ('c', 99999999999)").await, "22");
    refused(execute(&mut one, "INSERT INTO t VALUES ('a', 2)").await, "23");
    execute(&mut one, "START TRANSACTION READ ONLY").await.unwrap();
    refused(execute(&mut one, "INSERT INTO t VALUES ('c', 2)").await, "25");
    execute(&mut one, "ROLLBACK").await.unwrap();
    refused(execute(&mut one, "SELECT * FROM nowhere").await, "42");
    // A lock wait timeout, and then a deadlock.
    for (client, key) in [(&mut one, 'a'), (&mut other, 'b')] {
        execute(client, "BEGIN").await.unwrap();
        execute(client, &format!("UPDATE t SET v = 4 WHERE k = '{key}'")).await.unwrap();
    }
    refused(execute(&mut one, "UPDATE t SET v = 4 WHERE k = 'b'").await, "1205");
    let both = tokio::join!(
        execute(&mut one, "UPDATE t SET v = 4 WHERE k = 'b'"),
        execute(&mut other, "UPDATE t SET v = 4 WHERE k = 'a'")
    );
    refused(if both.0.is_err() { both.0 } else { both.1 }, "40001");
    for client in [&mut one, &mut other] {
        execute(client, "ROLLBACK").await.unwrap();
    }
    execute(&mut one, "SET GLOBAL read_only = 1").await.unwrap();
    let mut me = server.open::<Mysql>("user=me database=test").await.unwrap();
    refused(execute(&mut me, "INSERT INTO t VALUES ('c', 2)").await, "1290");
    execute(&mut one, "SET GLOBAL read_only = 0").await.unwrap();
    // The error of a Galera node outside the primary component.
    execute(&mut one, "SET GLOBAL wsrep_reject_queries = ALL").await.unwrap();
    refused(execute(&mut me, "SELECT v FROM t").await, "1047");
    execute(&mut one, "SET GLOBAL wsrep_reject_queries = NONE").await.unwrap();

    proven.sort_unstable();
    let table = DEFINITE_NUMBERS.iter().map(u64::to_string).chain(DEFINITE_STATES.iter().map(ToString::to_string));
    assert_eq!(proven, table.collect::<Vec<_>>());

    let killed = execute(&mut one, "KILL CONNECTION_ID()").await.unwrap_err();
    assert!(!killed.definite, "{killed:?}");
}
