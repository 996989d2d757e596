//! The errors that end a node.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use thiserror::Error;

use crate::log::LogError;

/// A fatal error of a node.
#[derive(Debug, Error)]
pub enum NodeError {
    /// The configuration is invalid.
    #[error("invalid node configuration: {0}")]
    Config(String),
    /// The log can't be opened or recovered.
    #[error("cannot open the log: {0}")]
    Log(#[from] LogError),
    /// A log write failed. The durable state is now unknown, so the node exits and recovers at its next start.
    #[error("cannot write the log; stopping the node: {0}")]
    Disk(Arc<LogError>),
    /// The disk thread exited without reporting an error.
    #[error("the disk thread exited; stopping the node")]
    DiskThread,
    /// Binding a listener failed.
    #[error("cannot listen on {address} for {purpose}: {source}")]
    Listen {
        /// The listener's purpose.
        purpose: &'static str,
        /// The address to bind.
        address: SocketAddr,
        /// The OS error.
        source: io::Error,
    },
    /// An essential system call failed.
    #[error("cannot {action}: {source}")]
    System {
        /// The action that failed.
        action: &'static str,
        /// The OS error.
        source: io::Error,
    },
}
