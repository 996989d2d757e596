//! The clients of an exec target: a user's program, or a built-in client for a common protocol.
//!
//! A failure of a client is never a failure of the harness. The operation is recorded as indeterminate, with the
//! reason, unless it is proven to have had no effect.
//!
//! - `options`, `plan` and `servers` declare and validate `target.client`.
//! - `json_lines` runs a user's program.
//! - `sessions` pools the connections of the built-in clients, and `call` is one operation on a connection.
//! - `outcome` classifies the evidence that every client reports.
//! - `subscription` holds the streams of the watch workload.
//! - `template` builds requests, and `values` decodes results.
//! - [`placeholders`] and [`settings`] expand the texts of a scenario, for clients and nodes alike.
//!
//! Each protocol is a cargo feature, and `all` enables every one. A scenario that uses a disabled protocol is refused
//! during validation. The MongoDB, Redis, NATS and ZooKeeper clients are implemented here, because a library's hidden
//! retries would falsify histories.

#![cfg_attr(not(feature = "all"), allow(unused, reason = "each protocol uses only a part of the shared code"))]

#[cfg(feature = "amqp")]
mod amqp;
mod answer;
mod call;
mod config;
mod endpoint;
mod failure;
#[cfg(any(feature = "fuzz", all(test, feature = "all")))]
pub mod fuzz;
mod host;
#[cfg(feature = "http")]
mod http;
mod json_errors;
mod json_lines;
mod mongodb;
#[cfg(feature = "mysql")]
mod mysql;
#[cfg(feature = "nats")]
mod nats;
mod net;
mod operations;
mod options;
mod outcome;
mod padding;
pub mod placeholders;
mod plan;
mod pointers;
#[cfg(feature = "postgres")]
mod postgres;
#[cfg(feature = "redis")]
mod redis;
mod server;
mod servers;
mod sessions;
pub mod settings;
#[cfg(any(feature = "mysql", feature = "postgres"))]
mod sql;
mod subscription;
mod template;
#[cfg(test)]
mod test_servers;
#[cfg(test)]
mod test_table;
mod tls;
mod unused;
mod values;
#[cfg(feature = "zookeeper")]
mod zookeeper;

pub use answer::{ClientReply, with_backoff};
pub use host::run;
pub use mongodb::{check_mongodb_command, mongodb_command};
pub use options::CLIENT;
pub use plan::{ClientPlan, clients, clients_with_ports, server};
#[cfg(feature = "redis")]
pub use redis::redis_command;
#[cfg(not(feature = "redis"))]
pub use server::redis_command;
pub use server::{RedisReply, Server, redis_words};
pub use sessions::MAX_PAGING_TIME;
pub use unused::warnings;
