//! The protocol of MySQL, as MariaDB and others speak it, too: statements as text, of accounts without a password
//! (<https://dev.mysql.com/doc/dev/mysql-server/latest/PAGE_PROTOCOL.html>).

use std::io;
use std::net::SocketAddr;

use duress_history::{Op, Value};
use smol_str::{SmolStr, format_smolstr};
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use super::sessions::{Refused, Session, sql_outcome};
use super::written::{filled, understood};

/// What an error's number is, or its code (SQLSTATE) begins with, if the server has certainly undone the statement, or
/// never began. Any other leaves that open.
pub(crate) const UNDOES: &[&str] = &["1047", "1205", "1290", "22", "23", "25", "40001", "42"];

/// What this client can do: the protocol of version 4.1, several statements and results at a time, and accounts of any
/// kind. A row that is found counts as changed even if it had the new value already: else a `cas` from 1 to 1 would fail.
const ABILITIES: u32 = LONG_PASSWORD | FOUND_ROWS | PROTOCOL_41 | TRANSACTIONS | SECURE | MULTI | PLUGIN;
const LONG_PASSWORD: u32 = 1;
const FOUND_ROWS: u32 = 1 << 1;
const WITH_DATABASE: u32 = 1 << 3;
const PROTOCOL_41: u32 = 1 << 9;
const TRANSACTIONS: u32 = 1 << 13;
const SECURE: u32 = 1 << 15;
const MULTI: u32 = 1 << 16 | 1 << 17;
const PLUGIN: u32 = 1 << 19;
/// The status of an answer after which there is another one.
const MORE: u16 = 1 << 3;
/// utf8mb4, as all servers have it.
const UTF8: u8 = 45;

/// A connection.
#[derive(Debug)]
pub(crate) struct Mysql {
    stream: BufReader<TcpStream>,
    /// The number of the next packet.
    next: u8,
}

/// Who logs in where, as `login` says: `user=me database=test`.
pub(crate) fn account(login: &str) -> Result<(&str, &str), String> {
    let (mut user, mut database) = ("", "");
    for part in login.split_whitespace() {
        match part.split_once('=') {
            Some(("user", name)) => user = name,
            Some(("database" | "dbname", name)) => database = name,
            _ => return Err(format!("`{part}` has no meaning here; write it like `user=me database=test`")),
        }
    }
    if user.is_empty() {
        Err("it names no user: write it like `user=me database=test`".into())
    } else {
        Ok((user, database))
    }
}

/// What a server says went wrong.
struct Wrong {
    number: u16,
    code: SmolStr,
    words: String,
}

impl Wrong {
    fn read(packet: &[u8]) -> Wrong {
        let number = packet.get(1..3).map_or(0, |number| u16::from_le_bytes([number[0], number[1]]));
        let text = String::from_utf8_lossy(packet.get(3..).unwrap_or_default()).into_owned();
        match text.strip_prefix('#').and_then(|text| text.split_at_checked(5)) {
            Some((code, words)) => Wrong { number, code: code.into(), words: words.into() },
            None => Wrong { number, code: SmolStr::default(), words: text },
        }
    }

    fn is_certain(&self) -> bool {
        UNDOES
            .iter()
            .any(|known| self.number.to_string() == **known || (known.len() != 4 && self.code.starts_with(known)))
    }
}

/// A number of variable length at the front of some bytes, which it is taken from. `None` stands for NULL.
fn number(bytes: &mut &[u8]) -> io::Result<Option<u64>> {
    let short = || io::Error::from(io::ErrorKind::UnexpectedEof);
    let (first, rest) = bytes.split_first().ok_or_else(short)?;
    let length = match first {
        0xfb => 0,
        0xfc => 2,
        0xfd => 3,
        0xfe => 8,
        small => {
            *bytes = rest;
            return Ok(Some((*small).into()));
        }
    };
    let (number, rest) = rest.split_at_checked(length).ok_or_else(short)?;
    *bytes = rest;
    let mut all = [0; 8];
    all[..length].copy_from_slice(number);
    Ok((length > 0).then_some(u64::from_le_bytes(all)))
}

/// What a statement brought about.
#[derive(Default)]
struct Done {
    /// The first column of the first row, if there was one.
    value: Option<Value>,
    /// How many rows it found or changed.
    rows: u64,
}

impl Mysql {
    async fn packet(&mut self) -> io::Result<Vec<u8>> {
        let head = self.stream.read_u32_le().await?;
        self.next = ((head >> 24) as u8).wrapping_add(1);
        let length = (head & 0xff_ffff) as usize;
        if length == 0xff_ffff {
            return Err(io::Error::other("an answer is longer than 16 MB"));
        }
        let mut packet = vec![0; length];
        self.stream.read_exact(&mut packet).await?;
        Ok(packet)
    }

    async fn send(&mut self, packet: &[u8]) -> io::Result<()> {
        let mut all = (packet.len() as u32 | u32::from(self.next) << 24).to_le_bytes().to_vec();
        all.extend_from_slice(packet);
        self.stream.write_all(&all).await
    }

    async fn log_in(&mut self, user: &str, database: &str) -> io::Result<()> {
        let greeting = self.packet().await?;
        if greeting.first() == Some(&0xff) {
            return Err(io::Error::other(Wrong::read(&greeting).words));
        }
        let with = if database.is_empty() { 0 } else { WITH_DATABASE };
        let mut hello = (ABILITIES | with).to_le_bytes().to_vec();
        hello.extend_from_slice(&(1_u32 << 24).to_le_bytes());
        hello.push(UTF8);
        hello.extend_from_slice(&[0; 23]);
        // No password, which is the same in every method.
        hello.extend_from_slice(format!("{user}\0\0").as_bytes());
        if !database.is_empty() {
            hello.extend_from_slice(format!("{database}\0").as_bytes());
        }
        hello.extend_from_slice(b"mysql_native_password\0");
        self.send(&hello).await?;
        loop {
            let answer = self.packet().await?;
            match answer.first() {
                Some(0) => return Ok(()),
                Some(0xff) => return Err(io::Error::other(Wrong::read(&answer).words)),
                // Another method, whose empty answer is one zero in some.
                Some(0xfe) if answer.starts_with(b"\xfecaching_sha2_password\0") => self.send(&[0]).await?,
                Some(0xfe) => self.send(&[]).await?,
                _ => return Err(io::Error::other("it wants a password: use an account without one")),
            }
        }
    }

    /// What became of a statement, or what the server says went wrong.
    async fn ask(&mut self, statement: &str) -> io::Result<Result<Done, Wrong>> {
        self.next = 0;
        self.send(&[&[3], statement.as_bytes()].concat()).await?;
        let mut done = Done::default();
        loop {
            let answer = self.packet().await?;
            let mut rest = answer.get(1..).unwrap_or_default();
            let status = match answer.first() {
                Some(0xff) => return Ok(Err(Wrong::read(&answer))),
                Some(0) => {
                    done.rows += number(&mut rest)?.unwrap_or_default();
                    number(&mut rest)?;
                    rest.get(..2).map_or(0, |status| u16::from_le_bytes([status[0], status[1]]))
                }
                // A table: its columns, an end, its rows, and an end.
                _ => {
                    while !is_end(&self.packet().await?) {}
                    loop {
                        let row = self.packet().await?;
                        if row.first() == Some(&0xff) {
                            return Ok(Err(Wrong::read(&row)));
                        }
                        if is_end(&row) {
                            break row.get(3..5).map_or(0, |status| u16::from_le_bytes([status[0], status[1]]));
                        }
                        done.rows += 1;
                        if done.value.is_none() {
                            let mut rest = &row[..];
                            let text = number(&mut rest)?.map(|length| rest.get(..length as usize).unwrap_or_default());
                            let text = text.map(|text| understood(&String::from_utf8_lossy(text)));
                            done.value = Some(text.unwrap_or_default());
                        }
                    }
                }
            };
            if status & MORE == 0 {
                return Ok(Ok(done));
            }
        }
    }
}

/// Whether a packet ends a part of a table.
fn is_end(packet: &[u8]) -> bool {
    packet.first() == Some(&0xfe) && packet.len() < 9
}

impl Session for Mysql {
    const AROUND: [&'static str; 3] = ["BEGIN", "COMMIT", "ROLLBACK"];
    const PING: &'static str = "SELECT 1";

    async fn open(server: SocketAddr, login: &str) -> io::Result<Mysql> {
        let (user, database) = account(login).map_err(io::Error::other)?;
        let stream = TcpStream::connect(server).await?;
        stream.set_nodelay(true)?;
        let mut mysql = Mysql { stream: BufReader::new(stream), next: 0 };
        mysql.log_in(user, database).await?;
        Ok(mysql)
    }

    async fn say(&mut self, statement: &str, op: &Op) -> Result<Value, Refused> {
        let statement = query(statement, op).map_err(|what| Refused::said(true, what))?;
        let done = self.ask(&statement).await?;
        let done = done.map_err(|wrong| Refused::said(wrong.is_certain(), format_smolstr!("{}", wrong.number)))?;
        sql_outcome(op, done.value, done.rows)
    }

    fn written(statement: &str, op: &Op) -> Result<(), String> {
        query(statement, op).map(|_| ())
    }
}

/// A statement for an operation, whose texts stay whole between single quotes.
fn query(statement: &str, op: &Op) -> Result<String, String> {
    filled(statement, op, &|text| text.replace('\\', r"\\").replace('\'', "''"))
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::process::Command;
    use std::time::Duration;

    use duress_history::Function;

    use super::super::servers::{Server, block_on, carries_out_sql, has};
    use super::*;

    const LOGIN: &str = "user=root database=test";
    const GALERA: &str = "/usr/lib/galera/libgalera_smm.so";

    /// A node of a cluster of one.
    fn server(folder: &Path) -> Server {
        let data = format!("--datadir={}/db", folder.display());
        let made = Command::new("mariadb-install-db")
            .args(["--no-defaults", "--auth-root-authentication-method=normal", "--user=root", &data])
            .output()
            .unwrap();
        assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stdout));
        Server::start(|port| {
            let group = super::super::servers::free_address();
            let mut command = Command::new("mariadbd");
            command.args([
                "--no-defaults",
                "--user=root",
                "--bind-address=127.0.0.1",
                "--innodb-lock-wait-timeout=1",
                &data,
            ]);
            command.arg(format!("--port={port}")).arg(format!("--socket={}/socket", folder.display()));
            command.args([
                "--wsrep-on=ON",
                "--binlog-format=ROW",
                "--wsrep-cluster-address=gcomm://",
                "--wsrep-new-cluster",
            ]);
            command.arg(format!("--wsrep-provider={GALERA}"));
            command.arg(format!("--wsrep-provider-options=gmcast.listen_addr=tcp://{group}"));
            command
        })
    }

    async fn say(client: &mut Mysql, statement: &str) -> Result<Value, Refused> {
        client.say(statement, &Op::new(Function::Read, Value::Nil)).await
    }

    #[test]
    fn each_error_of_the_table_is_one_of_a_real_server_and_statements_are_carried_out() {
        if !has("mariadbd", "mariadb-server-core mariadb-client-core galera-4") {
            return;
        }
        assert!(Path::new(GALERA).exists(), "apt-get install galera-4");
        let folder = tempfile::tempdir().unwrap();
        let server = server(folder.path());
        let proven = block_on(async {
            let open = |login: &'static str| async move {
                for _ in 0..200 {
                    match Mysql::open(server.address, login).await {
                        Ok(client) => return client,
                        Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
                    }
                }
                panic!("nobody is let in")
            };
            let (mut one, mut other) = (open(LOGIN).await, open(LOGIN).await);
            // A cluster of one takes a moment, too, until it is one.
            while say(&mut one, "CREATE TABLE IF NOT EXISTS t (k varchar(9) PRIMARY KEY, v int)").await.is_err() {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
            for statement in ["INSERT INTO t VALUES ('a', 1), ('b', 1)", "CREATE USER me", "GRANT ALL ON test.* TO me"]
            {
                say(&mut one, statement).await.unwrap();
            }
            let mut proven = Vec::new();
            // Which entry of the table it is: the number, or what its code begins with.
            let mut refused = |seen: Result<Value, Refused>, entry: &'static str| {
                let seen = seen.unwrap_err();
                assert!(seen.certain && seen.usable, "{entry}: {seen:?}");
                assert!(entry.len() != 4 || seen.why == entry, "{entry}: {seen:?}");
                proven.push(entry);
            };
            refused(say(&mut one, "INSERT INTO t VALUES ('c', 99999999999)").await, "22");
            refused(say(&mut one, "INSERT INTO t VALUES ('a', 2)").await, "23");
            say(&mut one, "START TRANSACTION READ ONLY").await.unwrap();
            refused(say(&mut one, "INSERT INTO t VALUES ('c', 2)").await, "25");
            say(&mut one, "ROLLBACK").await.unwrap();
            refused(say(&mut one, "SELECT * FROM nowhere").await, "42");
            // One waits for the other, and then they wait for each other.
            for (client, key) in [(&mut one, 'a'), (&mut other, 'b')] {
                say(client, "BEGIN").await.unwrap();
                say(client, &format!("UPDATE t SET v = 4 WHERE k = '{key}'")).await.unwrap();
            }
            refused(say(&mut one, "UPDATE t SET v = 4 WHERE k = 'b'").await, "1205");
            let both = tokio::join!(
                say(&mut one, "UPDATE t SET v = 4 WHERE k = 'b'"),
                say(&mut other, "UPDATE t SET v = 4 WHERE k = 'a'")
            );
            refused(if both.0.is_err() { both.0 } else { both.1 }, "40001");
            for client in [&mut one, &mut other] {
                say(client, "ROLLBACK").await.unwrap();
            }
            say(&mut one, "SET GLOBAL read_only = 1").await.unwrap();
            let mut me = open("user=me database=test").await;
            refused(say(&mut me, "INSERT INTO t VALUES ('c', 2)").await, "1290");
            say(&mut one, "SET GLOBAL read_only = 0").await.unwrap();
            // As from a node that has lost its cluster.
            say(&mut one, "SET GLOBAL wsrep_reject_queries = ALL").await.unwrap();
            refused(say(&mut me, "SELECT v FROM t").await, "1047");
            say(&mut one, "SET GLOBAL wsrep_reject_queries = NONE").await.unwrap();

            // Who is thrown out doesn't know what became of it.
            let killed = say(&mut one, "KILL CONNECTION_ID()").await.unwrap_err();
            assert!(!killed.certain, "{killed:?}");
            proven.sort_unstable();
            proven
        });
        assert_eq!(proven, UNDOES, "each error is proven above");

        let write = "INSERT INTO t VALUES ('{key}', {value}) ON DUPLICATE KEY UPDATE v = VALUES(v)";
        carries_out_sql::<Mysql>(&server, LOGIN, write);
    }

    #[test]
    fn logins_name_a_user() {
        assert_eq!(account("user=me dbname=test"), Ok(("me", "test")));
        assert!(account("").unwrap_err().contains("no user"));
        assert!(account("user=me password=x").unwrap_err().contains("password=x"));
    }
}
