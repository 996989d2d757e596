//! The client for NATS with JetStream (<https://docs.nats.io/reference/reference-protocols/nats-protocol>, and
//! `nats_api_reference` in the same section).
//!
//! - `put {key} {value}`, `get {key}` and `cas {key} {from} {to}` use a key-value bucket.
//! - `direct {key}` reads from any replica, which may be stale.
//! - `publish STREAM {value}` appends to a stream, and `messages STREAM` reads the whole stream.
//!
//! Buckets and streams are created on demand, with three replicas if the cluster is large enough.

use std::hash::{BuildHasher, Hasher};
use std::io;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use duress_core::history::{Op, Value};
use serde_json::{Value as Json, json};

use crate::call::Call;
use crate::endpoint::Endpoint;
use crate::failure::Failure;
use crate::net::{self, Budget, MAX_REPLY, Stream};
use crate::outcome::{Evidence, Success};
use crate::placeholders::{Context, words};
use crate::sessions::Session;
use crate::template::{Argument, render, verbatim};
use crate::values::decode;

/// JetStream error codes that prove that a request had no effect. Other errors are indeterminate.
const NO_MESSAGE: u64 = 10_037;
const NO_STREAM: u64 = 10_059;
const WRONG_LAST_SEQUENCE: u64 = 10_071;
/// A standalone server cannot replicate a stream.
const NOT_CLUSTERED: u64 = 10_074;
/// Message status codes.
const NOT_FOUND: u64 = 404;
const NO_RESPONDERS: u64 = 503;

/// The stream that backs the key-value bucket.
const BUCKET: &str = "KV_keys";

/// A connection.
pub(crate) struct Nats {
    stream: Stream,
    /// The prefix of this connection's reply subjects.
    inbox: String,
    request_id: u64,
}

/// A message, and the status that it has if it has no content.
#[derive(Debug)]
struct Message {
    status: u64,
    content: Vec<u8>,
}

/// A reply, or the reason why there is none.
type NatsResult<T> = Result<T, Error>;

#[derive(Debug, PartialEq)]
enum Error {
    /// The status of a message without content.
    Status(u64),
    /// An error of the JetStream API, with its description. The number is 0 if the server gave none.
    Api(u64, String),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        match error {
            Error::Api(WRONG_LAST_SEQUENCE, _) => Failure::not_done(),
            Error::Status(NO_RESPONDERS) => Failure::definite("no-responders"),
            Error::Status(status) => Failure::indeterminate(format_args!("error{status}")),
            Error::Api(number, description) => Failure::indeterminate(format_args!("error{number}: {description}")),
        }
    }
}

/// Builds the `CONNECT` options. An empty `login` connects anonymously.
pub(crate) fn connect_options(login: &str) -> Result<Json, String> {
    let hello = json!({"verbose": false, "pedantic": false, "headers": true, "no_responders": true});
    let Json::Object(mut hello) = hello else { return Ok(Json::Null) };
    match login.split_whitespace().collect::<Vec<_>>()[..] {
        [] => {}
        [token] => drop(hello.insert("auth_token".into(), token.into())),
        [user, password] => {
            hello.insert("user".into(), user.into());
            hello.insert("pass".into(), password.into());
        }
        _ => return Err("write it like `user password`, or a token".into()),
    }
    Ok(hello.into())
}

fn protocol_error() -> io::Error {
    io::Error::other("the server does not speak the NATS protocol")
}

fn text_value(bytes: &[u8]) -> Value {
    String::from_utf8_lossy(bytes).as_ref().into()
}

impl Nats {
    /// Logs in on a new connection.
    pub(crate) async fn start(stream: Stream, login: &str, inbox: String) -> io::Result<Nats> {
        let hello = connect_options(login).map_err(io::Error::other)?;
        let hello = format!("CONNECT {hello}\r\nSUB {inbox}.* 1\r\nPING\r\n");
        let mut client = Nats { stream, inbox, request_id: 0 };
        net::send(&mut client.stream, hello.as_bytes()).await?;
        // The reply to PING shows that the login was accepted.
        while !client.line().await?.starts_with("PONG") {}
        Ok(client)
    }

    /// Publishes a request with a fresh reply subject.
    async fn send(&mut self, subject: &str, headers: &str, content: &[u8]) -> io::Result<()> {
        self.request_id += 1;
        let reply = format!("{}.{}", self.inbox, self.request_id);
        let mut text = match headers {
            "" => format!("PUB {subject} {reply} {}\r\n", content.len()),
            _ => format!("HPUB {subject} {reply} {} {}\r\n{headers}", headers.len(), headers.len() + content.len()),
        }
        .into_bytes();
        text.extend_from_slice(content);
        text.extend_from_slice(b"\r\n");
        net::send(&mut self.stream, &text).await
    }

    /// The next line of the protocol. After `-ERR` the server closes the connection.
    async fn line(&mut self) -> io::Result<String> {
        let line = net::line(&mut self.stream).await?;
        if line.starts_with("-ERR") { Err(io::Error::other(line.trim().to_owned())) } else { Ok(line) }
    }

    /// Receives the next reply to the last request, or the next message on `subject`.
    async fn receive(&mut self, subject: &str) -> io::Result<Message> {
        let reply_subject = format!("{}.{}", self.inbox, self.request_id);
        loop {
            let line = self.line().await?;
            let words: Vec<&str> = line.split_whitespace().collect();
            let number = |word: Option<&&str>| word.and_then(|word| word.parse().ok()).filter(|n| *n <= MAX_REPLY);
            match words[..] {
                ["MSG" | "HMSG", to, ..] => {
                    let length = number(words.last()).ok_or_else(protocol_error)?;
                    let head = match words[0] {
                        "HMSG" => number(words.get(words.len().saturating_sub(2))).ok_or_else(protocol_error)?,
                        _ => 0,
                    };
                    let mut content = Vec::new();
                    net::receive(&mut self.stream, length + 2, &mut content).await?;
                    if head > length || !content.ends_with(b"\r\n") {
                        return Err(protocol_error());
                    }
                    content.truncate(length);
                    if to != reply_subject && to != subject {
                        // A late reply to an earlier request.
                        continue;
                    }
                    let payload = content.split_off(head);
                    // The first header line is like `NATS/1.0 503`, with an optional description.
                    let head = String::from_utf8_lossy(&content);
                    let status = head.lines().next().and_then(|first| first.split(' ').nth(1)?.parse().ok());
                    return Ok(Message { status: status.unwrap_or(0), content: payload });
                }
                ["PING"] => net::send(&mut self.stream, b"PONG\r\n").await?,
                _ => {}
            }
        }
    }

    /// Sends a JetStream request. The reply is JSON, or a status if there are no responders.
    async fn request(&mut self, subject: &str, headers: &str, content: &[u8]) -> io::Result<NatsResult<Json>> {
        self.send(subject, headers, content).await?;
        let Message { status, content } = self.receive("").await?;
        if status > 0 {
            return Ok(Err(Error::Status(status)));
        }
        let answer: Json = serde_json::from_slice(&content).map_err(|_| protocol_error())?;
        match answer.get("error") {
            Some(error) => {
                let description = error["description"].as_str().unwrap_or_default();
                Ok(Err(Error::Api(error["err_code"].as_u64().unwrap_or(0), description.into())))
            }
            None => Ok(Ok(answer)),
        }
    }

    async fn api(&mut self, endpoint: &str, content: &Json) -> io::Result<NatsResult<Json>> {
        self.request(&format!("$JS.API.{endpoint}"), "", content.to_string().as_bytes()).await
    }

    /// Creates a stream unless it exists.
    async fn create_stream(&mut self, stream: &str) -> io::Result<NatsResult<Json>> {
        let mut config = json!({
            "name": stream, "subjects": [stream], "storage": "file", "num_replicas": 3, "allow_direct": true,
        });
        if stream == BUCKET {
            config["subjects"] = json!(["$KV.keys.>"]);
            config["max_msgs_per_subject"] = json!(1);
        }
        let created = self.api(&format!("STREAM.CREATE.{stream}"), &config).await?;
        if !matches!(created, Err(Error::Api(NOT_CLUSTERED, _))) {
            return Ok(created);
        }
        config["num_replicas"] = json!(1);
        self.api(&format!("STREAM.CREATE.{stream}"), &config).await
    }

    /// Publishes a message. Any subscriber can reply, but only a stream's acknowledgement has a sequence number.
    async fn publish(&mut self, subject: &str, headers: &str, content: &str) -> io::Result<NatsResult<Json>> {
        match self.request(subject, headers, content.as_bytes()).await? {
            Ok(reply) if reply["seq"].as_u64().is_none_or(|sequence| sequence == 0) => {
                Err(io::Error::other(format!("expected a stream's acknowledgement, got {reply}")))
            }
            reply => Ok(reply),
        }
    }

    /// Stores a message. If there are no responders, creates the stream and tries again.
    async fn store(
        &mut self,
        stream: &str,
        subject: &str,
        headers: &str,
        content: &str,
    ) -> io::Result<NatsResult<Json>> {
        let stored = self.publish(subject, headers, content).await?;
        if stored != Err(Error::Status(NO_RESPONDERS)) {
            return Ok(stored);
        }
        match self.create_stream(stream).await? {
            // The message has not been stored.
            Err(_) => Ok(stored),
            Ok(_) => self.publish(subject, headers, content).await,
        }
    }

    /// A key's value and the sequence number of its message, or nil and zero for an unset key.
    async fn get(&mut self, key: &str) -> io::Result<NatsResult<(Value, u64)>> {
        let last = json!({ "last_by_subj": format!("$KV.keys.{key}") });
        Ok(match self.api(&format!("STREAM.MSG.GET.{BUCKET}"), &last).await? {
            Ok(found) => {
                let text = |path: &str| found.pointer(path).and_then(Json::as_str).unwrap_or_default();
                let value = STANDARD.decode(text("/message/data")).map_err(|_| protocol_error())?;
                let number = found.pointer("/message/seq").and_then(Json::as_u64).ok_or_else(protocol_error)?;
                Ok((text_value(&value), number))
            }
            Err(Error::Api(NO_MESSAGE | NO_STREAM, _)) => Ok((Value::Nil, 0)),
            Err(error) => Err(error),
        })
    }

    /// Reads all messages of a stream. A partial read is an error, because missing messages would look like lost
    /// writes.
    async fn messages(&mut self, stream: &str) -> io::Result<NatsResult<Value>> {
        let config = json!({"stream_name": stream, "config": {"ack_policy": "none", "deliver_policy": "all"}});
        let consumer = match self.api(&format!("CONSUMER.CREATE.{stream}"), &config).await? {
            Err(Error::Api(NO_STREAM, _)) => return Ok(Ok(Value::Vector(Vec::new()))),
            Err(error) => return Ok(Err(error)),
            Ok(consumer) => consumer,
        };
        let name = consumer["name"].as_str().ok_or_else(protocol_error)?;
        let count = consumer["num_pending"].as_u64().ok_or_else(protocol_error)?;
        let mut all = Vec::new();
        let mut budget = Budget::new();
        if count > 0 {
            let batch = json!({"batch": count, "no_wait": true}).to_string();
            self.send(&format!("$JS.API.CONSUMER.MSG.NEXT.{stream}.{name}"), "", batch.as_bytes()).await?;
        }
        while (all.len() as u64) < count {
            let message = self.receive(stream).await?;
            if message.status > 0 {
                // A server skips messages that it cannot load. The read is complete if the consumer has reached the end
                // of the stream and everything that it delivered has arrived.
                let info = self.request(&format!("$JS.API.CONSUMER.INFO.{stream}.{name}"), "", b"").await?;
                if info.is_ok_and(|info| info["num_pending"] == 0 && info["delivered"]["consumer_seq"] == all.len()) {
                    break;
                }
                return Ok(Err(Error::Status(message.status)));
            }
            budget.charge(message.content.len())?;
            all.push(text_value(&message.content));
        }
        Ok(Ok(Value::Vector(all)))
    }

    async fn execute(&mut self, words: &[String]) -> io::Result<NatsResult<Value>> {
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        Ok(match words[..] {
            ["get", key] => self.get(key).await?.map(|(value, _)| value),
            ["direct", key] => {
                let last = json!({ "last_by_subj": format!("$KV.keys.{key}") }).to_string();
                self.send(&format!("$JS.API.DIRECT.GET.{BUCKET}"), "", last.as_bytes()).await?;
                match self.receive("").await? {
                    Message { status: NOT_FOUND, .. } => Ok(Value::Nil),
                    Message { status: 0, content } => Ok(text_value(&content)),
                    Message { status, .. } => Err(Error::Status(status)),
                }
            }
            ["put", key, value] => self.store(BUCKET, &format!("$KV.keys.{key}"), "", value).await?.map(|_| Value::Nil),
            ["cas", key, from, to] => match self.get(key).await? {
                Ok((Value::Text(stored), last)) if decode(&stored) == decode(from) => {
                    let precondition = format!("NATS/1.0\r\nNats-Expected-Last-Subject-Sequence: {last}\r\n\r\n");
                    self.store(BUCKET, &format!("$KV.keys.{key}"), &precondition, to).await?.map(|_| Value::Nil)
                }
                Ok(_) => Err(Error::Api(WRONG_LAST_SEQUENCE, String::new())),
                Err(error) => Err(error),
            },
            ["publish", stream, value] => self.store(stream, stream, "", value).await?.map(|_| Value::Nil),
            ["messages", stream] => self.messages(stream).await?,
            // Only the JetStream meta leader can answer this.
            ["streams"] => self.api("STREAM.NAMES", &json!({})).await?.map(|_| Value::Nil),
            _ => return Err(io::Error::other("no statement")),
        })
    }
}

impl Session for Nats {
    type Template = String;

    async fn open(endpoint: &Endpoint<'_>) -> io::Result<Nats> {
        // The inbox must differ from that of every other connection, past or present.
        let unique = std::hash::RandomState::new().build_hasher().finish();
        Nats::start(endpoint.connect().await?, endpoint.login, format!("_INBOX.{unique:x}")).await
    }

    async fn run(&mut self, call: &mut Call<'_, String>) -> Result<Success, Failure> {
        let words = match call.is_ping() {
            true => vec!["streams".to_owned()],
            false => command(call.template(call.op)?, call.op).map_err(Failure::unsendable)?,
        };
        call.log_request(words.join(" "));
        call.may_take_effect = true;
        let reply = self.execute(&words).await?.map_err(Failure::from);
        call.log_result(&reply);
        call.classify(Evidence::applied(reply?))
    }
}

/// Keeps an argument within one token of a subject. Other bytes become `=XX`, which the keys of a bucket may contain.
fn subject_token(argument: &Argument, _: Context<'_>) -> Result<String, String> {
    let escaped = |byte: u8| match byte.is_ascii_alphanumeric() || b"-_".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("={byte:02X}"),
    };
    Ok(argument.text.bytes().map(escaped).collect())
}

/// Renders and validates the command for `op`.
pub(crate) fn command(template: &str, op: &Op) -> Result<Vec<String>, String> {
    let word = |(index, word): (usize, &String)| render(word, op, if index == 1 { &subject_token } else { &verbatim });
    let words: Vec<String> = words(template)?.iter().enumerate().map(word).collect::<Result<_, _>>()?;
    let verbs: Vec<&str> = words.iter().map(String::as_str).collect();
    let name = |name: &str| !name.is_empty() && !name.contains([' ', '*', '>', '.', '\r', '\n', '\t']);
    match verbs[..] {
        ["get" | "direct", key] | ["put", key, _] | ["cas", key, _, _] if name(key) => Ok(words),
        ["publish", stream, _] | ["messages", stream] if name(stream) => Ok(words),
        _ => {
            Err("expected `get {key}`, `direct {key}`, `put {key} {value}`, `cas {key} {from} {to}`, `publish STREAM \
             {value}` or `messages STREAM`"
                .into())
        }
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;
    use std::time::Duration;

    use duress_core::history::Function;

    use super::*;
    use crate::test_servers::{Client, Server, block_on};

    #[duress_testkit::requires("nats-server")]
    #[test]
    fn works_against_real_nats() {
        let folder = tempfile::tempdir().unwrap();
        let server = Server::start(|port| {
            let mut command = Command::new("nats-server");
            command.args(["-a", "127.0.0.1", "-p", &port.to_string(), "-js", "-sd"]).arg(folder.path());
            command
        });
        let statements = [
            ("read", "get {key}"),
            ("get", "direct {key}"),
            ("write", "put {key} {value}"),
            ("cas", "cas {key} {from} {to}"),
            ("add", "publish all {value}"),
            ("poll", "messages all"),
        ];
        block_on(async {
            let mut session = server.open::<Nats>("").await.unwrap();
            // The server accepts connections before JetStream is ready.
            while session.api("STREAM.NAMES", &json!({})).await.unwrap().is_err() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            // Provoke the definite errors.
            assert_eq!(session.request("nowhere", "", b"1").await.unwrap(), Err(Error::Status(NO_RESPONDERS)));
            assert!(matches!(session.api("STREAM.INFO.nothing", &json!({})).await, Ok(Err(Error::Api(NO_STREAM, _)))));
            session.create_stream(BUCKET).await.unwrap().unwrap();
            let expected = "NATS/1.0\r\nNats-Expected-Last-Subject-Sequence: 7\r\n\r\n";
            assert!(matches!(
                session.request("$KV.keys.x", expected, b"1").await,
                Ok(Err(Error::Api(WRONG_LAST_SEQUENCE, _)))
            ));
            let client = Client::<Nats>::new(&server, "", "register", &statements);
            client.check_table(&["register"]).await;
            for (op, expected) in [
                ("write y 5", "ok"),
                ("get y", "ok 5"),
                ("get z", "ok"),
                ("poll", "ok []"),
                ("add - 7", "ok"),
                ("add - 8", "ok"),
                ("poll", "ok [7,8]"),
            ] {
                client.check(op, expected).await;
            }
        });
    }

    #[test]
    fn validates_commands() {
        let op = Op::on(Function::Write, "k", 1);
        assert_eq!(command("put {key} {value}", &op).unwrap(), ["put", "k", "1"]);
        for wrong in ["get", "put {key}", "delete {key}", "get a.b", "messages *"] {
            assert!(command(wrong, &op).unwrap_err().starts_with("expected `get "), "{wrong}");
        }
    }
}
