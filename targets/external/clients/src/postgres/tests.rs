//! Tests of the PostgreSQL client against a real server.

use std::path::Path;
use std::process::Command;

use super::*;
use crate::sql::tests::{Suite, execute};
use crate::test_servers::{self, Client, Server, block_on, certificates, eventually, free_address};

const LOGIN: &str = "user=me dbname=postgres";

/// Starts a server on 127.0.0.2. It refuses to run as root, and its shared memory ends with its namespace.
fn server(folder: &Path) -> Server {
    let run = |arguments: &str| {
        let mut command = Command::new("unshare");
        command.args(["--user", "--map-user=1000", "--map-group=1000", "--ipc", "sh", "-ec"]);
        command.arg(format!("exec $(ls -d /usr/lib/postgresql/*/bin | tail -1)/{arguments}")).current_dir(folder);
        command
    };
    let made = run("initdb -N -D db -E UTF8 --no-locale --username=me").output().unwrap();
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    std::fs::write(folder.join("db/pg_hba.conf"), "host all me all trust\nhostssl all secure all scram-sha-256\n")
        .unwrap();
    let port = free_address().port();
    let command = run(&format!(
        "postgres -D db -h 127.0.0.2 -p {port} -k '' -c fsync=off -c deadlock_timeout=50ms -c log_min_messages=panic \
         -c dynamic_shared_memory_type=mmap -c ssl=on -c ssl_cert_file=../cert.pem -c ssl_key_file=../key.pem"
    ));
    Server::start_at(([127, 0, 0, 2], port).into(), command)
}

#[duress_testkit::requires("userns", "/usr/lib/postgresql/*/bin/initdb", "openssl")]
#[test]
fn a_real_server_is_read_correctly() {
    let folder = tempfile::tempdir().unwrap();
    let tls = certificates(folder.path());
    let server = server(folder.path());
    block_on(async {
        let admin = eventually(async || server.open::<Postgres>(LOGIN).await).await;
        provoke_definite_errors(&server).await;
        let mut suite = Suite { server: &server, login: LOGIN, admin };
        suite.check_common_behaviour("ON CONFLICT (k) DO UPDATE SET v = excluded.v").await;
        check_functions_and_procedures(&mut suite).await;
        check_logins(&mut suite, tls).await;
    });
}

async fn check_functions_and_procedures(suite: &mut Suite<'_, Postgres>) {
    let update = "UPDATE r SET v = b WHERE v = a";
    for (head, body) in [
        ("FUNCTION cas(a int, b int) RETURNS bool", format!("{update}; RETURN found")),
        ("PROCEDURE raises(a int, b int)", format!("{update}; IF NOT found THEN RAISE 'mismatch'; END IF")),
        ("PROCEDURE commits(a int, b int)", format!("{update}; COMMIT; IF b = 3 THEN RAISE check_violation; END IF")),
    ] {
        suite.execute(&format!("CREATE {head} LANGUAGE plpgsql AS $$BEGIN {body}; END$$")).await;
    }
    let counted = "WITH u AS (UPDATE r SET v = {to} WHERE v = {from} RETURNING v) SELECT count(*) FROM u";
    for (template, op, expected, afterwards) in [
        ("SELECT cas({from}, {to})", "cas k [1,2]", "ok", 2),
        ("SELECT cas({from}, {to})", "cas k [3,2]", "fail not-done", 1),
        ("SELECT cas({from}, {to})", r#"transfer - {"from":3,"to":2}"#, "fail not-done", 1),
        ("CALL raises({from}, {to})", "cas k [1,2]", "ok", 2),
        ("CALL raises({from}, {to})", "cas k [3,2]", "fail P0001: mismatch", 1),
        ("CALL commits({from}, {to})", "cas k [1,2]", "ok", 2),
        ("CALL commits({from}, {to})", "cas k [1,3]", "info 23514", 3),
        (counted, "cas k [1,2]", "ok", 2),
        (counted, "cas k [3,2]", "fail not-done", 1),
        (counted, "write k [3,2]", "info no-row", 1),
        ("SELECT cas(3, {value})", "add k 2", "fail not-done", 1),
        ("UPDATE r SET v = {to} WHERE v = {from} RETURNING v", "cas k [1,0]", "ok", 0),
        // A batch without COMMIT is one transaction.
        ("UPDATE r SET v = 2; UPDATE r SET v = -1", "write k 2", "fail 23514: new row for relation", 1),
        ("UPDATE r SET v = {value}", r#"write k "6*7""#, "fail 22P02", 1),
        ("SELECT v FROM r; SELECT pg_sleep(0)", "read k", "ok 1", 1),
    ] {
        suite.check(template, op, expected, afterwards).await;
    }
}

async fn check_logins(suite: &mut Suite<'_, Postgres>, tls: TlsOptions) {
    suite.execute("CREATE USER secure PASSWORD 'secret'").await;
    let server = suite.server;
    let echo = [("echo", "SELECT {value}")];
    let secure = "user=secure password=secret dbname=postgres";
    let wrong_name = TlsOptions { names: vec!["other.test".into()], ..tls.clone() };
    for (login, tls, expected) in [
        (secure.into(), Some(tls), "ok 1"),
        (secure.into(), Some(wrong_name), "fail unreachable: error performing TLS handshake"),
        (secure.into(), None, "fail unreachable: 28000: no pg_hba.conf entry"),
        (format!("{secure} sslmode=require"), None, "ok 1"),
    ] {
        let config = crate::config::Config { tls, ..test_servers::config(server, &login, &echo) };
        Client::<Postgres>::with_config(&[server], "echo", config).check("echo - 1", expected).await;
    }
    // The operation is assigned to n1, which is down, and the login lets the client go on to n2.
    let down = Server::absent(([127, 0, 0, 1], server.address.port()).into());
    let config = test_servers::config(server, &format!("{LOGIN} host=127.0.0.1,127.0.0.2"), &echo);
    assert_eq!(
        Client::<Postgres>::with_config(&[&down, server], "echo", config).check("echo - 1", "ok 1").await,
        Some(1)
    );
    let escapes = format!("{LOGIN} options='-c standard_conforming_strings=off'");
    Client::<Postgres>::new(server, &escapes, "echo", &echo).check(r#"echo - "a\\'b""#, r#"ok "a\\'b""#).await;
}

async fn provoke_definite_errors(server: &Server) {
    let mut one: Postgres = server.open(LOGIN).await.unwrap();
    let mut other: Postgres = server.open(LOGIN).await.unwrap();
    for statement in ["CREATE TABLE t (k text PRIMARY KEY, v int)", "INSERT INTO t VALUES ('a', 1), ('b', 1)"] {
        execute(&mut one, statement).await.unwrap();
    }
    let mut proven = Vec::new();
    let mut refused = |seen: Result<(), Failure>| {
        let seen = seen.unwrap_err();
        assert!(seen.definite && seen.reusable, "{seen:?}");
        proven.extend(DEFINITE.iter().find(|known| seen.message.starts_with(**known)).copied());
    };
    refused(execute(&mut one, "SELECT 1 / 0").await);
    refused(execute(&mut one, "INSERT INTO t VALUES ('a', 2)").await);
    execute(&mut one, "BEGIN READ ONLY").await.unwrap();
    refused(execute(&mut one, "INSERT INTO t VALUES ('c', 2)").await);
    execute(&mut one, "ROLLBACK").await.unwrap();
    // A serialization failure.
    for client in [&mut one, &mut other] {
        execute(client, "BEGIN ISOLATION LEVEL SERIALIZABLE").await.unwrap();
        execute(client, "SELECT v FROM t WHERE k = 'a'").await.unwrap();
    }
    execute(&mut one, "UPDATE t SET v = 2 WHERE k = 'a'").await.unwrap();
    execute(&mut one, "COMMIT").await.unwrap();
    refused(execute(&mut other, "UPDATE t SET v = 3 WHERE k = 'a'").await);
    execute(&mut other, "ROLLBACK").await.unwrap();
    // A deadlock.
    for (client, key) in [(&mut one, 'a'), (&mut other, 'b')] {
        execute(client, "BEGIN").await.unwrap();
        execute(client, &format!("UPDATE t SET v = 4 WHERE k = '{key}'")).await.unwrap();
    }
    let both = tokio::join!(
        execute(&mut one, "UPDATE t SET v = 4 WHERE k = 'b'"),
        execute(&mut other, "UPDATE t SET v = 4 WHERE k = 'a'")
    );
    refused(if both.0.is_err() { both.0 } else { both.1 });
    for client in [&mut one, &mut other] {
        execute(client, "ROLLBACK").await.unwrap();
    }
    refused(execute(&mut one, "SELECT * FROM nowhere").await);
    execute(&mut one, "BEGIN").await.unwrap();
    execute(&mut one, "SELECT * FROM t FOR UPDATE").await.unwrap();
    refused(execute(&mut other, "SELECT * FROM t FOR UPDATE NOWAIT").await);

    refused(execute(&mut other, "DO $$BEGIN RAISE 'no'; END$$").await);
    assert_eq!(proven, DEFINITE);

    let killed = execute(&mut one, "SELECT pg_terminate_backend(pg_backend_pid())").await.unwrap_err();
    assert!(!killed.definite, "{killed:?}");
}
