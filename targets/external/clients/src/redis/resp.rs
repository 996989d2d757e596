//! RESP2, the wire protocol of Redis (<https://redis.io/docs/latest/develop/reference/protocol-spec/>).

use std::fmt;
use std::io;

use duress_core::history::Value;

use crate::endpoint::Endpoint;
use crate::net::{self, Budget, Stream, malformed, send};
use crate::placeholders::words;

/// The maximum nesting of arrays in a reply.
const MAX_DEPTH: u8 = 8;

/// A reply: a value in which text is not decoded yet, or the first error in it.
#[derive(Debug, PartialEq)]
pub(super) enum Reply {
    Value(Value),
    /// The command failed.
    Error(String),
    /// An element of an array is an error, as when one command of a transaction fails.
    PartialError(String),
}

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reply::Value(value) => value.fmt(f),
            Reply::Error(text) | Reply::PartialError(text) => f.write_str(text),
        }
    }
}

/// A connection to a server or a sentinel.
pub(super) struct Connection(pub(super) Stream);

impl Connection {
    /// Connects, and sends the endpoint's login command if there is one.
    pub(super) async fn open(endpoint: &Endpoint<'_>) -> io::Result<Connection> {
        let mut connection = Connection(endpoint.connect().await?);
        if !endpoint.login.is_empty() {
            connection.expect(&words(endpoint.login).map_err(io::Error::other)?).await?;
        }
        Ok(connection)
    }

    pub(super) async fn request(&mut self, command: &[impl AsRef<str>]) -> io::Result<Reply> {
        let mut request = format!("*{}\r\n", command.len());
        for word in command.iter().map(AsRef::as_ref) {
            request += &format!("${}\r\n{word}\r\n", word.len());
        }
        send(&mut self.0, request.as_bytes()).await?;
        self.receive().await
    }

    /// Reads a reply, or a message that the server pushes.
    pub(super) async fn receive(&mut self) -> io::Result<Reply> {
        self.reply(MAX_DEPTH, &mut Budget::new()).await
    }

    /// Sends a command that must succeed.
    pub(super) async fn expect(&mut self, command: &[impl AsRef<str>]) -> io::Result<Value> {
        match self.request(command).await? {
            Reply::Value(value) => Ok(value),
            error => Err(io::Error::other(error.to_string())),
        }
    }

    async fn reply(&mut self, depth: u8, budget: &mut Budget) -> io::Result<Reply> {
        let line = net::line(&mut self.0).await?;
        let line = line.strip_suffix("\r\n").ok_or_else(|| malformed("the reply is not RESP2"))?;
        budget.charge(if line.starts_with(['+', '-']) { line.len() } else { 0 })?;
        let length = |text: &str| text.parse::<usize>().map_err(|_| malformed("a length is invalid"));
        let value = match line.split_at_checked(1).unwrap_or_default() {
            ("-", text) => return Ok(Reply::Error(text.into())),
            ("+", text) => text.into(),
            (":", text) => text
                .parse()
                .map(Value::Int)
                .ok()
                .or_else(|| crate::values::integer(text))
                .ok_or_else(|| malformed("an integer is invalid"))?,
            ("$" | "*", "-1") => Value::Nil,
            ("$", text) => {
                let length = length(text)?;
                budget.charge(length)?;
                let mut bytes = Vec::new();
                net::receive(&mut self.0, length + 2, &mut bytes).await?;
                let content = bytes.strip_suffix(b"\r\n").ok_or_else(|| malformed("a string has the wrong length"))?;
                String::from_utf8_lossy(content).as_ref().into()
            }
            ("*", text) if depth > 0 => {
                let mut items = Vec::new();
                let mut first_error = None;
                for _ in 0..length(text)? {
                    match Box::pin(self.reply(depth - 1, budget)).await? {
                        Reply::Value(item) => items.push(item),
                        Reply::Error(text) | Reply::PartialError(text) => first_error = first_error.or(Some(text)),
                    }
                }
                return Ok(first_error.map_or(Reply::Value(Value::Vector(items)), Reply::PartialError));
            }
            _ => return Err(malformed("the reply is not RESP2")),
        };
        Ok(Reply::Value(value))
    }
}
