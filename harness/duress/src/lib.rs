//! Duress for a system of your own: bring the protocol, get the harness.
//!
//! You write your protocol as a state machine and one call of [`main`]. Your program then deploys a
//! cluster of it, drives clients at it, partitions, crashes and pauses it, records what clients saw,
//! and judges it. The same scenarios run in a deterministic simulator, thousands in a second, which
//! finds a violation, makes it small and repeats it exactly.
//!
//! | you write | you get |
//! |---|---|
//! | [`Machine`](machine::Machine): what a node does with an input | real processes with disk, network and clocks; the same node in the simulator |
//! | [`Protocol`](machine::Protocol): its requests and answers in the words of histories | clients, workloads and judges |
//! | [`Target`](plug::Target): its name, options and promises | `--target`, `--set`, located errors in scenario files, `list` |
//!
//! # A whole example
//!
//! Registers that one node keeps and all others mirror. Reads are answered by the keeper, or, if one
//! asks for it, by every node. This is `examples/own-system`, a package of its own:
//!
//! ```toml
//! [dependencies]
//! duress = { path = "…/harness/duress" }
//! serde = { version = "1", features = ["derive"] }
//! ```
//!
//! ```no_run
#![doc = include_str!("../../../examples/own-system/src/main.rs")]
//! ```
//!
//! # What it can do now
//!
//! | command | |
//! |---|---|
//! | `own-system run --time 10s` | ten seconds of work and faults on real processes, each in a namespace of its own; needs no root |
//! | `own-system hunt` | many seeds in the simulator: nothing is found |
//! | `own-system hunt --set target.reads=anywhere` | a stale read, made as small as it gets, with a file that repeats it |
//! | `own-system replay FILE --trace` | the same run again, message by message |
//! | `own-system run scenario.yaml` | a scenario: target, workload, faults and limits in one file |
//! | `own-system model mirrors` | every state that a tiny cluster can reach |
//! | `own-system check RUN` | a stored run judged again; histories of other tools, too |
//! | `own-system list` | targets with their options, workloads, faults, judges |
//!
//! Exit codes are stable: 0 valid, 1 invalid, 2 unknown, 254 the harness or the infrastructure failed,
//! 255 usage or configuration error. `--json` prints results for machines.
//!
//! # What a machine must keep to
//!
//! - It is a pure function: no clock, thread, socket, random stream or order of a hash map inside. Time
//!   comes with each input, a seed with the configuration.
//! - [`Input::Started`](machine::Input::Started) comes first, with what the log held. A crash takes
//!   whatever was not durable; [`Journal`](machine::Journal) holds answers back until what they
//!   speak of is on disk.
//! - Messages may be lost, late, repeated, and out of order between two connections.
//! - A refusal says what it means by its [`Disposition`](machine::client::Disposition): whether it
//!   certainly did not happen, and whom to ask instead. If in doubt, it is unknown: *unknown never
//!   becomes failed*.
//!
//! What a target serves decides which workloads can be run: [`Facts::functions`](plug::Facts) names its
//! operations, and `list workloads` those that each workload asks for.
//!
//! # More than a target
//!
//! [`Plugs`] takes workloads, judges and back ends of your own, too. The program starts itself again as
//! nodes, as client hosts and as the harness inside a sandbox, so nothing may come before [`main`]: no
//! thread, no output, no reading of arguments.

pub use duress_backend as backend;
pub use duress_checkers as checkers;
pub use duress_commands::{Kits, Plugs, built_from, main};
pub use duress_history as history;
pub use duress_kit as kit;
pub use duress_machine as machine;
pub use duress_plug as plug;
pub use duress_workloads as workloads;

/// All that a target is written with.
pub mod prelude {
    pub use duress_history::{Function, Op, Value};
    pub use duress_kit::{Kit, Machines};
    pub use duress_machine::client::{Answer, Disposition};
    pub use duress_machine::{
        Asker, Effect, Effects, Input, Journal, Machine, NodeId, Observation, Protocol, Reading, Reply, RequestId,
        Role, RoleName, Status,
    };
    pub use duress_plug::{Bug, Facts, Group, Opt, Opts, Problem, Target};

    pub use crate::Kits;
}
