//! The ZooKeeper client
//! (<https://github.com/apache/zookeeper/blob/master/zookeeper-jute/src/main/resources/zookeeper.jute>).
//!
//! - `get /{key}` reads a znode. `sync get /{key}` makes the server catch up first.
//! - `set /{key} {value}` writes a znode, creating it if necessary.
//! - `cas /{key} {from} {to}` writes conditionally on the znode's version.

use std::io;
use std::time::Duration;

use duress_core::history::{Op, Value};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use tokio::io::AsyncReadExt;
use tokio::time::Instant;

use crate::call::Call;
use crate::endpoint::Endpoint;
use crate::failure::Failure;
use crate::net::{self, MAX_REPLY, Stream};
use crate::outcome::{Evidence, Success};
use crate::placeholders::{Context, words};
use crate::sessions::Session;
use crate::template::{Argument, render, verbatim};
use crate::values::decode;

/// Error codes that prove that a request had no effect. Other errors are indeterminate.
const NO_NODE: i32 = -101;
const BAD_VERSION: i32 = -103;
const NODE_EXISTS: i32 = -110;

const CREATE: i32 = 1;
const GET: i32 = 4;
const SET: i32 = 5;
const SYNC: i32 = 9;

/// Matches any version of a znode.
const ANY_VERSION: i32 = -1;
/// The byte offset of the version in a `Stat` record.
const VERSION_OFFSET: usize = 32;
/// The requested session timeout, in milliseconds. The server may grant less.
const SESSION_TIMEOUT_MS: i32 = 40_000;
/// The characters that are percent-encoded in a key, in addition to those outside ASCII.
const RESERVED: &AsciiSet = &CONTROLS.add(b'/').add(b'%').add(b'.');

/// A connection, which is a session of its own.
pub(crate) struct Zookeeper {
    stream: Stream,
    /// The ID (`xid`) of the last request.
    last_xid: i32,
    /// The idle time after which the session is too close to its expiry to be used.
    max_idle: Duration,
    last_used: Instant,
}

/// A reply's payload, or its error code.
type ZookeeperReply = Result<Vec<u8>, i32>;

fn write_buffer(into: &mut Vec<u8>, bytes: &[u8]) {
    into.extend_from_slice(&(bytes.len() as i32).to_be_bytes());
    into.extend_from_slice(bytes);
}

/// Splits a length-prefixed buffer from the front of `bytes`.
fn read_buffer(bytes: &[u8]) -> io::Result<(&[u8], &[u8])> {
    let (length, rest) = bytes.split_first_chunk().ok_or(io::ErrorKind::UnexpectedEof)?;
    let length = usize::try_from(i32::from_be_bytes(*length)).unwrap_or(0);
    Ok(rest.split_at_checked(length).ok_or(io::ErrorKind::UnexpectedEof)?)
}

impl Zookeeper {
    /// Opens a session on a new connection.
    pub(crate) async fn start(stream: Stream) -> io::Result<Zookeeper> {
        let mut client = Zookeeper { stream, last_xid: 0, max_idle: Duration::ZERO, last_used: Instant::now() };
        // Protocol version 0, last seen zxid 0, and a new session with an empty password of 16 bytes.
        let hello =
            [&[0; 12][..], &SESSION_TIMEOUT_MS.to_be_bytes(), &[0; 8], &16_i32.to_be_bytes(), &[0; 16], &[0]].concat();
        client.send(&hello).await?;
        let answer = client.frame().await?;
        let session_timeout = answer.get(4..8).ok_or(io::ErrorKind::UnexpectedEof)?;
        let session_timeout =
            i32::from_be_bytes([session_timeout[0], session_timeout[1], session_timeout[2], session_timeout[3]]);
        client.max_idle = Duration::from_millis(u64::try_from(session_timeout).unwrap_or(0) / 3);
        Ok(client)
    }

    async fn frame(&mut self) -> io::Result<Vec<u8>> {
        let length = self.stream.read_u32().await? as usize;
        if length > MAX_REPLY {
            return Err(io::Error::other("the server does not speak the ZooKeeper protocol"));
        }
        let mut frame = Vec::new();
        net::receive(&mut self.stream, length, &mut frame).await?;
        Ok(frame)
    }

    async fn send(&mut self, content: &[u8]) -> io::Result<()> {
        let mut frame = Vec::new();
        write_buffer(&mut frame, content);
        net::send(&mut self.stream, &frame).await
    }

    async fn round_trip(&mut self, kind: i32, content: &[u8]) -> io::Result<ZookeeperReply> {
        // Negative IDs are reserved for notifications and pings.
        self.last_xid = self.last_xid % i32::MAX + 1;
        let number = self.last_xid;
        self.send(&[&number.to_be_bytes()[..], &kind.to_be_bytes(), content].concat()).await?;
        loop {
            let answer = self.frame().await?;
            let (head, content) = answer.split_first_chunk::<16>().ok_or(io::ErrorKind::UnexpectedEof)?;
            let word = |at: usize| i32::from_be_bytes([head[at], head[at + 1], head[at + 2], head[at + 3]]);
            if word(0) == number {
                self.last_used = Instant::now();
                return Ok(if word(12) == 0 { Ok(content.to_vec()) } else { Err(word(12)) });
            }
        }
    }

    /// A node's data, not decoded, and its version.
    async fn get(&mut self, path: &str) -> io::Result<Result<(String, i32), i32>> {
        let mut request = Vec::new();
        write_buffer(&mut request, path.as_bytes());
        request.push(0);
        Ok(match self.round_trip(GET, &request).await? {
            Err(error) => Err(error),
            Ok(answer) => {
                let (value, stat) = read_buffer(&answer)?;
                let version = stat.get(VERSION_OFFSET..VERSION_OFFSET + 4).ok_or(io::ErrorKind::UnexpectedEof)?;
                let version = i32::from_be_bytes([version[0], version[1], version[2], version[3]]);
                Ok((String::from_utf8_lossy(value).into_owned(), version))
            }
        })
    }

    async fn set(&mut self, path: &str, value: &str, version: i32) -> io::Result<ZookeeperReply> {
        let mut request = Vec::new();
        write_buffer(&mut request, path.as_bytes());
        write_buffer(&mut request, value.as_bytes());
        request.extend_from_slice(&version.to_be_bytes());
        self.round_trip(SET, &request).await
    }

    /// Creates a znode with an open ACL.
    async fn create(&mut self, path: &str, value: &str) -> io::Result<ZookeeperReply> {
        let mut request = Vec::new();
        write_buffer(&mut request, path.as_bytes());
        write_buffer(&mut request, value.as_bytes());
        request.extend_from_slice(&1_i32.to_be_bytes());
        request.extend_from_slice(&31_i32.to_be_bytes());
        write_buffer(&mut request, b"world");
        write_buffer(&mut request, b"anyone");
        request.extend_from_slice(&0_i32.to_be_bytes());
        self.round_trip(CREATE, &request).await
    }

    async fn execute(&mut self, words: &[String]) -> io::Result<Result<Value, i32>> {
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        if let ["sync", _, path] = words[..] {
            let mut request = Vec::new();
            write_buffer(&mut request, path.as_bytes());
            if let Err(error) = self.round_trip(SYNC, &request).await? {
                return Ok(Err(error));
            }
        }
        Ok(match words[..] {
            ["get", path] | ["sync", "get", path] => match self.get(path).await? {
                Err(NO_NODE) => Ok(Value::Nil),
                found => found.map(|(data, _)| data.as_str().into()),
            },
            ["set", path, value] => {
                let mut reply = self.set(path, value, ANY_VERSION).await?;
                if reply == Err(NO_NODE) {
                    reply = self.create(path, value).await?;
                }
                if reply == Err(NODE_EXISTS) {
                    reply = self.set(path, value, ANY_VERSION).await?;
                }
                reply.map(|_| Value::Nil)
            }
            ["cas", path, from, to] => match self.get(path).await? {
                Ok((value, version)) if decode(&value) == decode(from) => {
                    self.set(path, to, version).await?.map(|_| Value::Nil)
                }
                Ok(_) => Err(BAD_VERSION),
                Err(error) => Err(error),
            },
            _ => return Err(io::Error::other("no statement")),
        })
    }
}

impl Session for Zookeeper {
    type Template = String;

    async fn open(endpoint: &Endpoint<'_>) -> io::Result<Zookeeper> {
        Zookeeper::start(endpoint.connect().await?).await
    }

    async fn run(&mut self, call: &mut Call<'_, String>) -> Result<Success, Failure> {
        let template = if call.is_ping() { "get /" } else { call.template(call.op)? };
        let words = command(template, call.op).map_err(Failure::unsendable)?;
        call.log_request(words.join(" "));
        call.may_take_effect = true;
        let reply = self.execute(&words).await?.map_err(failure);
        call.log_result(&reply);
        call.classify(Evidence::applied(reply?))
    }

    fn is_closed(&mut self) -> bool {
        self.last_used.elapsed() > self.max_idle || net::is_closed(&mut self.stream)
    }
}

/// Classifies an error code. Replies carry no text, so the names are those of `KeeperException.Code`.
fn failure(code: i32) -> Failure {
    let name = match code {
        NO_NODE => return Failure::definite("not-done: NONODE"),
        BAD_VERSION => return Failure::not_done(),
        NODE_EXISTS => return Failure::definite("not-done: NODEEXISTS"),
        -4 => "CONNECTIONLOSS",
        -7 => "OPERATIONTIMEOUT",
        -8 => "BADARGUMENTS",
        -102 => "NOAUTH",
        -112 => "SESSIONEXPIRED",
        -118 => "SESSIONMOVED",
        -119 => "NOTREADONLY",
        _ => "server error",
    };
    Failure::indeterminate(format_args!("error{code}: {name}")).closing()
}

/// Keeps an argument within one segment of a path.
fn path_segment(argument: &Argument, _: Context<'_>) -> Result<String, String> {
    Ok(utf8_percent_encode(&argument.text, RESERVED).to_string())
}

/// Renders and validates the command for `op`.
pub(crate) fn command(template: &str, op: &Op) -> Result<Vec<String>, String> {
    let word = |word: &String| render(word, op, if word.starts_with('/') { &path_segment } else { &verbatim });
    let words: Vec<String> = words(template)?.iter().map(word).collect::<Result<_, _>>()?;
    let verbs: Vec<&str> = words.iter().map(String::as_str).collect();
    match verbs[..] {
        ["get", path] | ["sync", "get", path] | ["set", path, _] | ["cas", path, _, _] if path.starts_with('/') => {
            Ok(words)
        }
        _ => Err("expected `get /{key}`, `sync get /{key}`, `set /{key} {value}` or `cas /{key} {from} {to}`".into()),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::process::Command;

    use duress_core::history::Function;

    use super::*;
    use crate::test_servers::{Client, Server, block_on};

    const JAR: &str = "/usr/share/java/zookeeper.jar";

    /// Starts a standalone server whose sessions expire after one second.
    fn server(folder: &Path) -> Server {
        Server::start(|port| {
            let config = folder.join("zoo.cfg");
            let data = folder.display();
            let port = port.to_string();
            let lines = format!(
                "tickTime=50\ndataDir={data}\nclientPort={port}\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\n"
            );
            std::fs::write(&config, lines).unwrap();
            let mut command = Command::new("java");
            command.args(["-Xmx128m", "-cp", JAR, "org.apache.zookeeper.server.ZooKeeperServerMain"]).arg(config);
            command
        })
    }

    #[duress_testkit::requires("java", "/usr/share/java/zookeeper.jar")]
    #[test]
    fn works_against_real_zookeeper() {
        let folder = tempfile::tempdir().unwrap();
        let server = server(folder.path());
        let statements =
            [("read", "sync get /{key}"), ("write", "set /{key} {value}"), ("cas", "cas /{key} {from} {to}")];
        block_on(async {
            // The server accepts connections shortly before it serves them.
            let mut session = loop {
                let open = server.open::<Zookeeper>("");
                if let Ok(Ok(session)) = tokio::time::timeout(Duration::from_secs(1), open).await {
                    break session;
                }
            };
            // Provoke the definite errors.
            assert_eq!(session.set("/x", "1", ANY_VERSION).await.unwrap(), Err(NO_NODE));
            session.create("/x", "1").await.unwrap().unwrap();
            assert_eq!(session.create("/x", "1").await.unwrap(), Err(NODE_EXISTS));
            assert_eq!(session.set("/x", "1", 7).await.unwrap(), Err(BAD_VERSION));
            let client = Client::<Zookeeper>::new(&server, "", "register", &statements);
            client.check_table(&["register"]).await;
            // Let the session expire. The client must open a new one.
            tokio::time::sleep(Duration::from_millis(2_500)).await;
            client.check("write y 6", "ok").await;
        });
    }

    #[test]
    fn validates_commands() {
        let op = Op::on(Function::Write, "k", 1);
        assert_eq!(command("set /a/{key} {value}", &op).unwrap(), ["set", "/a/k", "1"]);
        for wrong in ["get", "get {key}", "delete /{key}", "set /{key}"] {
            assert!(command(wrong, &op).unwrap_err().starts_with("expected `get "), "{wrong}");
        }
    }
}
