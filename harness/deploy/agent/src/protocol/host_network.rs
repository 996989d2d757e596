//! The requests and replies for hosts that stay on their own network.

use std::net::Ipv4Addr;

use duress_deploy_api::links::{Rule, Shots};
use serde::{Deserialize, Serialize};

/// What it can be asked for.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum OfNetwork {
    /// Its host's address: the one at which SSH has reached it, or from which it reaches these others. From then on it hears
    /// probes.
    Address { others: Vec<Ipv4Addr> },
    /// What keeps packets from being filtered there, if anything does.
    Lacks,
    /// Do this to packets from now on, and nothing else.
    Filter(Vec<(Way, Rule)>),
    /// What is done on these ways, and was done so far.
    Look(Vec<Way>),
    /// Send datagrams to others.
    Fire { volley: u64, from: usize, to: Vec<Ipv4Addr>, shots: Shots },
    /// What has come of the last volley. From now on this one is listened to.
    Hear { volley: u64 },
}

/// One direction of what passes between this host and another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Way {
    /// The other host.
    pub(crate) other: Ipv4Addr,
    /// Whether it comes from there.
    pub(crate) comes: bool,
}

/// A datagram that has arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Arrival {
    /// The place of its sender's host.
    pub(crate) from: usize,
    /// Which one it is.
    pub(crate) shot: u32,
    /// How long it took in nanoseconds, if the clocks of both hosts told the same.
    pub(crate) took: i64,
}
