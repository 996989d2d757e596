//! The service's modes as targets: their options, guarantees and machine configurations.

mod model_hints;
mod paxos;
mod primary_backup;
mod protocol;
mod quorum;

use std::time::Duration;

use duress_core::plugin::{Opt, OptionError, Opts, Rule, Shrink, Target};
use duress_core::seed::Seed;

use crate::bugs::{Bug, Mode};
use crate::config::Config;
use crate::store::MAX_CLOCK_OFFSET;

pub use paxos::Paxos;
pub use primary_backup::PrimaryBackup;
pub use quorum::Quorum;

/// A mode of the service, as a target.
pub trait KvTarget: Target {
    /// Builds the machine configuration from `options`.
    fn config(&self, options: &Opts, seed: Seed) -> Config;
}

/// All modes. The first is the default.
pub static ALL: &[&'static dyn KvTarget] = &[&Paxos, &Quorum, &PrimaryBackup];

/// All modes as target plugins.
pub static TARGETS: &[&'static dyn Target] = &[&Paxos, &Quorum, &PrimaryBackup];

/// Looks up a mode by name.
pub fn by_name(name: &str) -> Option<&'static dyn KvTarget> {
    ALL.iter().copied().find(|target| target.name() == name)
}

/// Bounds of heartbeats and timeouts inside a target, in milliseconds.
const TIMEOUT_RANGE_MS: std::ops::RangeInclusive<u64> = 1..=60_000;

/// The maximum cluster size.
const MAX_NODES: u64 = crate::MAX_NODES as u64;

/// The operations that every mode supports: registers, sets and locks.
static BASIC_FUNCTIONS: &[&str] =
    &["read", "write", "add", "remove", "contains", "acquire", "renew", "release", "delete"];

/// The operations that the log-based modes support.
static ALL_FUNCTIONS: &[&str] = &[
    "read",
    "write",
    "cas",
    "add",
    "remove",
    "contains",
    "acquire",
    "renew",
    "release",
    "increment",
    "enqueue",
    "dequeue",
    "append",
    "transfer",
    "generate",
    "txn",
    "delete",
];

const fn heartbeat(doc: &'static str) -> Opt {
    Opt::millis("heartbeat", TIMEOUT_RANGE_MS, 50, doc).hunted(15, 100)
}

/// Snapshots are rare by default. Scenarios and hunts can lower the interval.
const fn snapshot_every() -> Opt {
    let doc = "Number of log records between snapshots.";
    Opt::integer("snapshot_every", 1..=1_000_000_000, 10_000, doc).hunted(4, 400).shrunk(Shrink::Less)
}

/// A size or a count that is rarely reached at its default, which is also its maximum.
const fn threshold(name: &'static str, default: usize, doc: &'static str) -> Opt {
    Opt::integer(name, 1..=default as u64, default as u64, doc)
}

const fn max_pending(default: usize) -> Opt {
    threshold("max_pending", default, "Outstanding requests at which a node refuses more.").hunted(4, 16)
}

/// Hunts keep the wall clocks within the value of the option with this name.
const fn max_clock_offset() -> Opt {
    let doc = "Maximum difference between wall clocks that locks tolerate.";
    Opt::millis("max_clock_offset", 0..=60_000, MAX_CLOCK_OFFSET.as_millis() as u64, doc).hunted(100, 2_000)
}

/// The simulator's clients obey the option with this name.
const fn value_padding() -> Opt {
    let doc = "Bytes up to which simulated clients pad register values.";
    Opt::integer("value_padding", 0..=256 << 10, 0, doc).hunted(16, 128 << 10)
}

/// Reads a [`threshold`].
fn size(options: &Opts, name: &str) -> usize {
    options.integer(name) as usize
}

/// The planted bug that the options name.
fn bug(options: &Opts) -> Option<Bug> {
    Bug::from_name(options.choice("bug"))
}

/// The bugs of a mode.
fn bugs(mode: Mode) -> Vec<duress_core::plugin::Bug> {
    let applicable = Bug::ALL.iter().filter(|bug| bug.modes().contains(&mode));
    applicable
        .map(|bug| duress_core::plugin::Bug {
            name: bug.name(),
            about: bug.description(),
            workload: Some(bug.needs().workload.name()),
        })
        .collect()
}

/// Reads a node count from an option that has already been range-checked.
fn count(options: &Opts, name: &str) -> u16 {
    u16::try_from(options.integer(name)).unwrap_or(u16::MAX)
}

/// Warns that an even number of voters adds no fault tolerance.
fn even_size_warning(nodes: u16) -> Option<Rule> {
    nodes.is_multiple_of(2).then_some(Rule::costs(
        "the cluster size is even, so it tolerates no more failures than with one node fewer",
        "4 nodes need a majority of 3 and tolerate one failure, like 3 nodes; 2 nodes tolerate none",
    ))
}

/// The size of the smallest majority.
fn majority(nodes: u16) -> u16 {
    nodes / 2 + 1
}

/// Requires the heartbeat interval to be at most half the timeout.
fn check_heartbeat(heartbeat: Duration, key: &'static str, timeout: Duration) -> Result<(), OptionError> {
    if heartbeat * 2 <= timeout {
        return Ok(());
    }
    let message = format!(
        "target.heartbeat ({heartbeat:?}) is more than half of target.{key} ({timeout:?}), so every delay would look like a failure"
    );
    Err(OptionError::new(&["heartbeat", key], message)
        .suggest("shorten the heartbeat interval or increase the timeout"))
}
