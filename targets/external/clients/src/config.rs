//! The validated settings of a built-in client.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::call::Templates;

/// The scenario's settings for a built-in client.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Config<T> {
    pub(crate) port: u16,
    /// Replaces `port` for the first nodes.
    pub(crate) node_ports: Vec<u16>,
    /// `client.login` for each node, with its placeholders replaced.
    pub(crate) logins: Vec<String>,
    pub(crate) tls: Option<TlsOptions>,
    pub(crate) sentinel: Option<Sentinel>,
    pub(crate) templates: Templates<T>,
}

/// The settings under `client.tls`. The default encrypts without verifying the server.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct TlsOptions {
    /// The path of the trusted certificates.
    pub(crate) ca: Option<String>,
    /// The paths of the client's certificate chain and private key.
    pub(crate) identity: Option<(String, String)>,
    /// The name that each node's certificate must have. Empty if names are not verified.
    pub(crate) names: Vec<String>,
}

/// The settings under `client.sentinel`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Sentinel {
    /// The name under which the sentinels monitor the master.
    pub(crate) master: String,
    /// The indices of the nodes that run a sentinel. Never empty.
    pub(crate) nodes: Vec<usize>,
    pub(crate) port: u16,
    /// A command that authenticates to a sentinel, or empty.
    pub(crate) login: String,
    /// The time after which the next sentinel is tried.
    pub(crate) timeout: Duration,
}
