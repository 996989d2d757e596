//! The control channel of an interactive run: its requests and replies.

use std::ffi::OsString;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use duress_core::history::{Completion, Host, Op};
use duress_fault::Fault;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot};

/// Whom a run listens to in its main phase. Nobody there any more ends it.
pub type Hand = mpsc::Receiver<Wish>;

/// Something that is wanted of a run. Whoever wants it may have gone when it is done.
#[derive(Debug)]
pub enum Wish {
    /// To know how things stand.
    Look(oneshot::Sender<Look>),
    /// To ask the target for something.
    Ask {
        /// What.
        op: Op,
        /// By which of those who ask by hand: each is a process with its own operations, one at a time.
        who: String,
        /// Which node to ask first, if it matters.
        node: Option<Host>,
        /// What came of it; or why it could not be asked.
        answer: oneshot::Sender<Result<Completion, String>>,
    },
    /// To do harm.
    Harm {
        /// What.
        fault: Fault,
        /// How long, unless it is healed before.
        lasts: Duration,
        /// What was measured, with the fault's number; or why it can't be done.
        answer: oneshot::Sender<Result<Shown, String>>,
    },
    /// To undo it.
    Heal {
        /// These faults; all of them if there are none.
        faults: Vec<u64>,
        /// What was measured of each that was in force.
        answer: oneshot::Sender<Vec<Shown>>,
    },
    /// To have the scenario's workload carried out from now on, or no more.
    Load {
        /// So many operations per second, all processes together; 0 for as many as go. `None`: no more.
        rate: Option<f64>,
        /// It is so.
        answer: oneshot::Sender<()>,
    },
    /// To have a program run on a host.
    Execute {
        /// Where.
        host: Host,
        /// The program and its arguments.
        command: Vec<OsString>,
        /// How it ended, as wait(2) has it, and the file with what it said; or why it can't be run.
        answer: oneshot::Sender<Result<(i32, PathBuf), String>>,
    },
    /// To have the main phase end.
    End,
}

/// What was measured of a fault.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct Shown {
    /// Its number.
    pub number: u64,
    /// Whether it is shown to have taken effect, or to have been undone.
    pub proven: bool,
    /// What was measured, in words.
    pub what: String,
}

/// A run at one moment.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct Look {
    /// Since the main phase began.
    pub seconds: f64,
    /// Operations that happened.
    pub ok: u64,
    /// That did not happen.
    pub fail: u64,
    /// Of which nobody knows.
    pub info: u64,
    /// How long all of these took together, in seconds.
    pub busy_seconds: f64,
    /// The rate that the workload is carried out at, if it is; 0 for as many as go.
    pub load: Option<f64>,
    /// Every node.
    pub nodes: Vec<NodeLook>,
    /// The faults in force.
    pub faults: Vec<FaultLook>,
}

/// A node at one moment.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct NodeLook {
    /// Its name.
    pub name: Host,
    /// Its address on the cluster's network.
    pub address: Option<Ipv4Addr>,
    /// What its process is doing.
    pub state: String,
    /// What it says that it is.
    pub role: Option<String>,
    /// Whether it believes that it leads.
    pub leads: bool,
    /// Its term, view or ballot.
    pub term: Option<u64>,
    /// The position of its log.
    pub index: Option<u64>,
    /// How many positions it is behind whoever is furthest.
    pub behind: Option<u64>,
    /// How far its wall clock is ahead of true, in nanoseconds.
    pub ahead_ns: i64,
    /// Hosts whose frames to it are harmed.
    pub harmed_from: Vec<Host>,
}

/// A fault in force.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schemars", derive(schemars::JsonSchema))]
pub struct FaultLook {
    /// Its number, by which it can be healed.
    pub number: u64,
    /// Its kind.
    pub kind: String,
    /// What is done to whom.
    pub what: String,
    /// The hosts that it hits.
    pub hosts: Vec<Host>,
}
