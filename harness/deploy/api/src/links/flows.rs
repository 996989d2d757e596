//! Link faults that depend on a packet's port or connection.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::Error;
use crate::links::{BurstResult, BurstSpec, Link, LinkProbe, Rule};

/// Faults for part of a link's traffic. They are [combined](Rule::combine) with the link's own rule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlowRule {
    /// Matches TCP and UDP packets with this source or destination port. `None` matches all ports.
    pub port: Option<u16>,
    /// The faults of the matching packets.
    pub rule: Rule,
    /// Each matching TCP connection delivers this many more bytes over the link, and is reset at the next one.
    pub reset_after: Option<u64>,
}

/// The loss of the data that a host sends on the TCP connections that it has accepted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReplyLoss {
    /// The share of those segments that is dropped, in parts per million. Each loss resets its connection at both ends.
    pub share: u32,
    /// The number of connections that have lost a reply so far.
    pub lost: u64,
}

/// Injects and measures [`FlowRule`]s. Their effects appear in the counters of their links.
pub trait Flows: Send + Sync {
    /// Replaces the flow rules of several links atomically.
    ///
    /// # Errors
    /// If a link does not exist.
    fn set_flow_rules(&self, rules: &[(Link, Vec<FlowRule>)]) -> Result<(), Error>;

    /// Reads a link's flow rules from the data plane.
    ///
    /// # Errors
    /// If the link does not exist.
    fn flow_rules(&self, link: &Link) -> Result<Vec<FlowRule>, Error>;

    /// Like [`Links::probe`](crate::links::Links::probe), with datagrams that match `port`.
    ///
    /// # Errors
    /// If probing cannot be attempted.
    fn probe_port(&self, port: u16, wait: Duration) -> Result<Vec<LinkProbe>, Error>;

    /// Like [`Links::volley`](crate::links::Links::volley), with datagrams that match `port`.
    ///
    /// # Errors
    /// If a link does not exist, or probing cannot be attempted.
    fn burst_on_port(&self, port: u16, links: &[Link], spec: &BurstSpec) -> Result<Vec<BurstResult>, Error>;

    /// Sets the [share](ReplyLoss::share) of a host's replies that is lost. Zero ends the loss.
    ///
    /// # Errors
    /// If the host does not exist, or the backend does not support the fault.
    fn lose_replies(&self, _host: &str, _share: u32) -> Result<(), Error> {
        Err(Error::failed("this backend cannot lose replies"))
    }

    /// Reads a host's loss of replies from the data plane.
    ///
    /// # Errors
    /// If the host does not exist.
    fn reply_loss(&self, _host: &str) -> Result<ReplyLoss, Error> {
        Ok(ReplyLoss::default())
    }
}
