//! The configuration that the controller passes to relays and client hosts.

use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use duress_core::history::Host;
use serde::{Deserialize, Serialize};

use crate::mailbox::Latency;
use crate::rpc::MaelstromWorkload;

/// The TCP port on which relays accept clients.
pub(crate) const PORT: u16 = 7600;

/// The configuration of one node's relay.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RelayConfig {
    /// The Maelstrom ids of all nodes.
    pub(crate) names: Vec<String>,
    /// The addresses of the nodes, then those of the client hosts.
    pub(crate) hosts: Vec<Ipv4Addr>,
    /// This node's index in `names` and `hosts`.
    pub(crate) node: usize,
    /// This node's name in the history.
    pub(crate) host: Host,
    /// Holds the node's log and its `pipes` directory.
    pub(crate) directory: PathBuf,
    /// The neighbours of each node, for `broadcast`.
    pub(crate) topology: Option<Vec<Vec<usize>>>,
    pub(crate) latency: Latency,
    pub(crate) strict: bool,
    pub(crate) log_send: bool,
    pub(crate) log_recv: bool,
}

/// The configuration of every client host. `names` and `hosts` are those of [`RelayConfig`].
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ClientConfig {
    pub(crate) names: Vec<String>,
    pub(crate) hosts: Vec<Ipv4Addr>,
    pub(crate) serves: MaelstromWorkload,
    pub(crate) timeout: Duration,
    pub(crate) latency: Latency,
    pub(crate) strict: bool,
}
