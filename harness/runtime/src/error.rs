//! The errors that end a node.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use thiserror::Error;

use crate::log::LogError;

/// Why a node ended.
#[derive(Debug, Error)]
pub enum NodeError {
    /// The configuration makes no sense.
    #[error("the node's configuration is wrong: {0}")]
    Config(String),
    /// The log can't be opened or recovered.
    #[error("can't open the log: {0}")]
    Log(#[from] LogError),
    /// A write to the log failed. What is durable is not known any more, so the node ends; its
    /// next start finds out.
    #[error("the log can't be written, so this node stops: {0}")]
    Disk(Arc<LogError>),
    /// The disk thread ended without saying why.
    #[error("the disk thread ended, so this node stops")]
    DiskThread,
    /// An address can't be listened on.
    #[error("can't listen on {address} for {what}: {source}")]
    Listen {
        /// What for.
        what: &'static str,
        /// Where.
        address: SocketAddr,
        /// What the system said.
        source: io::Error,
    },
    /// The system refused something that every process needs.
    #[error("can't {doing}: {source}")]
    System {
        /// What was tried.
        doing: &'static str,
        /// What the system said.
        source: io::Error,
    },
}
