//! Traps, by which a simulator reports an event of a node's program at the moment when it occurs.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::Host;

/// The time for which a trap holds the program, so that a fault strikes before it continues.
pub const HOLD: Duration = Duration::from_millis(5);

/// A call that changes a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Deserialize, Serialize)]
pub enum DiskCall {
    Write,
    Sync,
    Rename,
}

impl DiskCall {
    pub const ALL: [DiskCall; 3] = [DiskCall::Write, DiskCall::Sync, DiskCall::Rename];

    /// The key of the call in a trigger.
    pub fn verb(self) -> &'static str {
        match self {
            DiskCall::Write => "writes",
            DiskCall::Sync => "syncs",
            DiskCall::Rename => "renames",
        }
    }
}

/// An event that only a simulator can see.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Deserialize, Serialize)]
pub enum ProgramEvent {
    /// A thread makes a call on a file.
    Disk {
        call: DiskCall,
        /// A glob for the last component of the path. For a rename, that is the new name.
        files: SmolStr,
        /// Whether the event is the call's return, and not its start.
        completed: bool,
        /// The simulator's number for the place in the program that makes the call. `None` matches any.
        #[serde(default)]
        site: Option<u8>,
    },
    /// Data arrives from another host.
    Message {
        /// The port at either end. `None` matches any.
        port: Option<u16>,
        /// The smallest and the largest size of the packet's data.
        bytes: (u32, u32),
    },
    /// A thread enters the native function with this name, with or without its module's path.
    Function(SmolStr),
}

impl fmt::Display for ProgramEvent {
    /// A predicate whose subject is the node.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ProgramEvent::Disk { call, files, completed, site } => {
                let verb = match (call, completed) {
                    (DiskCall::Write, false) => "begins to write",
                    (DiskCall::Write, true) => "has written",
                    (DiskCall::Sync, false) => "begins to sync",
                    (DiskCall::Sync, true) => "has synced",
                    (DiskCall::Rename, false) => "begins a rename to",
                    (DiskCall::Rename, true) => "has renamed a file to",
                };
                write!(f, "{verb} `{files}`")?;
                site.map_or(Ok(()), |site| write!(f, " at site {site}"))
            }
            ProgramEvent::Message { port, bytes } => {
                match bytes {
                    (0 | 1, u32::MAX) => f.write_str("receives data"),
                    (min, u32::MAX) => write!(f, "receives at least {min} bytes"),
                    (min, max) => write!(f, "receives {min} to {max} bytes"),
                }?;
                port.map_or(Ok(()), |port| write!(f, " on port {port}"))
            }
            ProgramEvent::Function(name) => write!(f, "enters `{name}`"),
        }
    }
}

/// A request to report one event.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct Trap {
    /// Unique among the traps that are set.
    pub id: u64,
    /// The hosts whose events count.
    pub hosts: Vec<Host>,
    pub event: ProgramEvent,
    /// The occurrence that springs the trap, starting at 1.
    pub nth: u32,
}

/// A [`PreemptionPoint`] ignores the further executions on a host, because each costs a stop.
pub const MAX_EXECUTIONS: u32 = 5_000;

/// A request to hold the threads that reach an instruction.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub struct PreemptionPoint {
    /// Unique among the points that are set.
    pub id: u64,
    /// The hosts whose threads are held.
    pub hosts: Vec<Host>,
    /// The same names as in [`ProgramEvent::Function`].
    pub code: Option<SmolStr>,
    /// The function whose calls and accesses to memory stand for the code, in a program that lacks it.
    pub within: Option<SmolStr>,
    /// The longest hold.
    pub max_hold: Duration,
    pub executions: Executions,
}

/// The executions of an instruction that are preempted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
pub enum Executions {
    /// This many in a million.
    Share(u32),
    /// Only this one on each host, starting at 1.
    Nth(u32),
}

/// The effect that a [`PreemptionPoint`] has had.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct PreemptionCounts {
    /// The number of processes that had the code.
    pub processes: u64,
    /// The number of times that a thread reached it.
    pub executions: u64,
    /// The number of times that a thread was held.
    pub preemptions: u64,
}
