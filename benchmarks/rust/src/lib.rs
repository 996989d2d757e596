//! The parts of a replicated register server that do not depend on the Raft library. Usage: `SERVER ADDRESS NODES`
//!
//! The protocol and the log lines are described in `../../README.md`. A server has one thread, which blocks on disk IO.

mod clients;
mod journal;
mod peers;
mod registers;

use std::io::Write;

pub use clients::{Replica, serve_clients};
pub use journal::Journal;
pub use peers::{Peers, serve_peers};
pub use registers::{Command, Registers, Status};

/// The shortest election timeout. The longest is twice as long.
pub const ELECTION_TIMEOUT_MS: u64 = 300;
/// The heartbeat interval, which both libraries also use as the timeout of `AppendEntries`.
pub const HEARTBEAT_MS: u64 = 100;

/// The command line. A node's ID is its position in `addresses`.
#[derive(Clone)]
pub struct Cluster {
    /// This node's ID.
    pub id: u64,
    addresses: Vec<String>,
}

impl Cluster {
    /// Reads the process's arguments.
    pub fn from_arguments() -> anyhow::Result<Self> {
        let [_, address, nodes] = &std::env::args().collect::<Vec<_>>()[..] else {
            anyhow::bail!("usage: SERVER ADDRESS NODES");
        };
        let addresses: Vec<String> = nodes.split(',').map(String::from).collect();
        let id = addresses.iter().position(|node| node == address).ok_or(anyhow::anyhow!("unknown address"))?;
        Ok(Self { id: id as u64, addresses })
    }

    /// The IDs of all nodes.
    pub fn ids(&self) -> std::ops::Range<u64> {
        0..self.addresses.len() as u64
    }

    fn address(&self, id: u64) -> &str {
        &self.addresses[id as usize]
    }
}

/// The number in an environment variable.
pub fn setting(name: &str) -> anyhow::Result<u64> {
    Ok(std::env::var(name).map_err(|error| anyhow::anyhow!("{name}: {error}"))?.parse()?)
}

/// Logs a line with one system call.
pub fn log(line: String) {
    let _ = std::io::stderr().write_all((line + "\n").as_bytes());
}

/// Logs the changes of a node's role and term.
#[derive(Default)]
pub struct RoleLog(Option<(&'static str, u64)>);

impl RoleLog {
    /// Term 0 is skipped, because both libraries report it until they have read their storage.
    pub fn update(&mut self, is_leader: bool, is_candidate: bool, term: u64) {
        let role = match (is_leader, is_candidate) {
            (true, _) => "leader",
            (_, true) => "candidate",
            _ => "follower",
        };
        if term > 0 && self.0.replace((role, term)) != Some((role, term)) {
            log(format!("became {role} in term {term}"));
        }
    }
}
