//! Runs a [`Machine`](duress_target_api::Machine) as a real process on tokio, with a log on disk, TCP connections to
//! peers and an HTTP API. Also contains the client of the bundled service.
//!
//! - [`run_node`] and [`run_machine`] run a node until it shuts down.
//! - [`control`] defines the out-of-band messages between a node and its controller.
//! - [`client`] calls the service, and [`client_host`] is a process that does so for a controller.
//! - [`log`] stores the write-ahead log in a file.
//!
//! This crate is independent of any particular protocol or checker.

mod addresses;
mod checksum;
pub mod client;
pub mod client_host;
mod clock;
pub mod control;
mod disk;
mod driver;
mod erased;
mod error;
mod frame;
mod http;
pub mod log;
mod node;
mod outputs;
pub mod server;
pub mod tasks;
mod timers;
mod transport;

pub use error::NodeError;
pub use node::{NodeConfig, NodeSettings, run_machine, run_node};
