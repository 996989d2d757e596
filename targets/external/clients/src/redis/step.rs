//! Single commands for the steps and polls of a scenario, which need no `redis-cli` process.

use std::io;

use duress_core::history::Value;

use super::resp::{Connection, Reply};
use crate::Server;
use crate::server::RedisReply;

/// Sends one command. The caller bounds the time.
pub async fn redis_command(server: &Server, words: &[String]) -> io::Result<RedisReply> {
    Ok(match Connection(server.stream().await?).request(words).await? {
        Reply::Value(value) => RedisReply::Value(text(&value)),
        error => RedisReply::Error(error.to_string()),
    })
}

/// One line for each element of an array, as `redis-cli` prints to a pipe.
fn text(value: &Value) -> String {
    match value {
        Value::Nil => String::new(),
        Value::Text(text) => text.to_string(),
        Value::Vector(items) => items.iter().map(text).collect::<Vec<_>>().join("\n"),
        other => other.to_string(),
    }
}
