//! Reads the messages of a publish/subscribe channel.

use std::io::ErrorKind;

use duress_core::history::Value;

use super::resp::{Connection, Reply};
use crate::failure::Failure;
use crate::subscription::{Message, MessageStream, disconnected};
use crate::values::decode;

impl MessageStream for Connection {
    async fn next(&mut self) -> Result<Message, Failure> {
        let reply = self.receive().await.map_err(|error| match error.kind() {
            ErrorKind::InvalidData => Failure::connection(error),
            _ => disconnected(error),
        })?;
        if let Reply::Value(Value::Vector(parts)) = &reply
            && let [Value::Text(kind), .., Value::Text(payload)] = &parts[..]
            && matches!(kind.as_str(), "message" | "pmessage" | "smessage")
        {
            return Ok(Message { events: vec![(None, decode(payload))], compacted: None });
        }
        Err(Failure::unexpected("a message", reply))
    }
}
