//! PostgreSQL, and what else speaks its protocol.

use std::io;
use std::net::SocketAddr;

use duress_history::{Op, Value};
use smol_str::{SmolStr, format_smolstr};
use tokio_postgres::{Client, Config, NoTls, SimpleQueryMessage};

use super::sessions::{Refused, Session, sql_outcome};
use super::written::{filled, understood};

/// What a code of an error (SQLSTATE) begins with if the server has certainly undone the statement, or never began.
/// Any other leaves that open, as the loss of a connection does.
pub(crate) const UNDOES: &[&str] = &["22", "23", "25", "40001", "40P01", "42", "55P03"];

/// A connection.
#[derive(Debug)]
pub(crate) struct Postgres(Client);

/// Who logs in where, as `login` says; at `server` unless it names others.
pub(crate) fn config(login: &str, server: Option<SocketAddr>) -> Result<Config, String> {
    let mut config: Config = login.parse().map_err(|e: tokio_postgres::Error| {
        let cause = std::error::Error::source(&e).map(|cause| format!(": {cause}"));
        format!("{e}{}", cause.unwrap_or_default())
    })?;
    if let Some(server) = server.filter(|_| config.get_hosts().is_empty()) {
        config.host(server.ip().to_string()).port(server.port());
    }
    Ok(config)
}

impl Session for Postgres {
    const AROUND: [&'static str; 3] = ["BEGIN", "COMMIT", "ROLLBACK"];
    const PING: &'static str = "SELECT 1";

    async fn open(server: SocketAddr, login: &str) -> io::Result<Postgres> {
        let config = config(login, Some(server)).map_err(io::Error::other)?;
        let (client, connection) = config.connect(NoTls).await.map_err(io::Error::other)?;
        // It ends when the client is dropped, and tells it of whatever goes wrong.
        tokio::spawn(connection);
        Ok(Postgres(client))
    }

    async fn say(&mut self, statement: &str, op: &Op) -> Result<Value, Refused> {
        let statement = query(statement, op).map_err(|what| Refused::said(true, what))?;
        let rows = match self.0.simple_query(&statement).await {
            Ok(rows) => rows,
            Err(e) => {
                let Some(code) = e.code().map(|code| SmolStr::new(code.code())) else {
                    return Err(Refused::broken(format_smolstr!("connection: {e}")));
                };
                let certain = UNDOES.iter().any(|known| code.starts_with(known));
                return Err(Refused { usable: !self.0.is_closed(), ..Refused::said(certain, code) });
            }
        };
        let (mut value, mut count) = (None, 0);
        for row in &rows {
            match row {
                SimpleQueryMessage::Row(row) if value.is_none() => {
                    value = Some(row.try_get(0).ok().flatten().map(understood).unwrap_or_default());
                }
                SimpleQueryMessage::CommandComplete(rows) => count += rows,
                _ => {}
            }
        }
        sql_outcome(op, value, count)
    }

    fn written(statement: &str, op: &Op) -> Result<(), String> {
        query(statement, op).map(|_| ())
    }
}

/// A statement for an operation, whose texts stay whole between single quotes.
fn query(statement: &str, op: &Op) -> Result<String, String> {
    filled(statement, op, &|text| text.replace('\'', "''"))
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::process::Command;
    use std::time::Duration;

    use super::super::servers::{Server, block_on, carries_out_sql, has};
    use super::*;
    use duress_history::Function;

    const LOGIN: &str = "user=me dbname=postgres";

    /// A server, which refuses to be root. Its shared memory goes with its namespace and its folder.
    fn server(folder: &Path) -> Server {
        let run = |script: String| {
            let mut command = Command::new("unshare");
            command.args(["--user", "--map-user=1000", "--map-group=1000", "--ipc"]);
            command.args(["sh", "-ec", &script]).current_dir(folder);
            command
        };
        let made = run("$(ls -d /usr/lib/postgresql/*/bin | tail -1)/initdb -D db --auth=trust --username=me".into());
        let made = { made }.output().unwrap();
        assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
        Server::start(|port| {
            let options = "-c fsync=off -c deadlock_timeout=50ms -c log_min_messages=panic \
                           -c dynamic_shared_memory_type=mmap";
            run(format!(
                "exec $(ls -d /usr/lib/postgresql/*/bin | tail -1)/postgres -D db -h 127.0.0.1 -p {port} -k '' {options}"
            ))
        })
    }

    async fn say(client: &mut Postgres, statement: &str) -> Result<Value, Refused> {
        client.say(statement, &Op::new(Function::Read, Value::Nil)).await
    }

    #[test]
    fn each_code_of_the_table_is_one_of_a_real_server_and_statements_are_carried_out() {
        if !has("psql", "postgresql") {
            return;
        }
        let folder = tempfile::tempdir().unwrap();
        let server = server(folder.path());
        let proven = block_on(async {
            let open = || async {
                // It takes connections a moment before it lets anybody in.
                for _ in 0..200 {
                    match Postgres::open(server.address, LOGIN).await {
                        Ok(client) => return client,
                        Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
                    }
                }
                panic!("nobody is let in")
            };
            let (mut one, mut other) = (open().await, open().await);
            for statement in ["CREATE TABLE t (k text PRIMARY KEY, v int)", "INSERT INTO t VALUES ('a', 1), ('b', 1)"] {
                say(&mut one, statement).await.unwrap();
            }
            let mut proven = Vec::new();
            let mut refused = |seen: Result<Value, Refused>| {
                let seen = seen.unwrap_err();
                assert!(seen.certain && seen.usable, "{seen:?}");
                proven.extend(UNDOES.iter().find(|known| seen.why.starts_with(**known)).copied());
            };
            refused(say(&mut one, "SELECT 1 / 0").await);
            refused(say(&mut one, "INSERT INTO t VALUES ('a', 2)").await);
            say(&mut one, "BEGIN READ ONLY").await.unwrap();
            refused(say(&mut one, "INSERT INTO t VALUES ('c', 2)").await);
            say(&mut one, "ROLLBACK").await.unwrap();
            // Two that have read the same change it.
            for client in [&mut one, &mut other] {
                say(client, "BEGIN ISOLATION LEVEL SERIALIZABLE").await.unwrap();
                say(client, "SELECT v FROM t WHERE k = 'a'").await.unwrap();
            }
            say(&mut one, "UPDATE t SET v = 2 WHERE k = 'a'").await.unwrap();
            say(&mut one, "COMMIT").await.unwrap();
            refused(say(&mut other, "UPDATE t SET v = 3 WHERE k = 'a'").await);
            say(&mut other, "ROLLBACK").await.unwrap();
            // Two wait for each other.
            for (client, key) in [(&mut one, 'a'), (&mut other, 'b')] {
                say(client, "BEGIN").await.unwrap();
                say(client, &format!("UPDATE t SET v = 4 WHERE k = '{key}'")).await.unwrap();
            }
            let both = tokio::join!(
                say(&mut one, "UPDATE t SET v = 4 WHERE k = 'b'"),
                say(&mut other, "UPDATE t SET v = 4 WHERE k = 'a'")
            );
            refused(if both.0.is_err() { both.0 } else { both.1 });
            for client in [&mut one, &mut other] {
                say(client, "ROLLBACK").await.unwrap();
            }
            refused(say(&mut one, "SELECT * FROM nowhere").await);
            say(&mut one, "BEGIN").await.unwrap();
            say(&mut one, "SELECT * FROM t FOR UPDATE").await.unwrap();
            refused(say(&mut other, "SELECT * FROM t FOR UPDATE NOWAIT").await);

            // Who is thrown out doesn't know what became of it.
            let killed = say(&mut one, "SELECT pg_terminate_backend(pg_backend_pid())").await.unwrap_err();
            assert!(!killed.certain, "{killed:?}");
            proven
        });
        assert_eq!(proven, UNDOES, "each code is proven above");

        let write = "INSERT INTO t VALUES ('{key}', {value}) ON CONFLICT (k) DO UPDATE SET v = excluded.v";
        carries_out_sql::<Postgres>(&server, LOGIN, write);
    }
}
