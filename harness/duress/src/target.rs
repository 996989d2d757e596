//! The traits that make a system a target.
//!
//! | implement | to define |
//! |---|---|
//! | [`Machine`] | how a node handles a message, request, timer or completed sync |
//! | [`Protocol`] | how operations map to requests, and responses to results |
//! | [`Target`] | the name, options, guarantees and supported operations |
//!
//! Then register the node type: `static TARGETS: Targets = &[&Machines::<Node>::new()];`. If it is not
//! `Clone + Debug + Eq + Hash`, use `Machines::<Node>::without_model_checking()`.
//!
//! # The contract
//!
//! - A machine is deterministic: it uses no clock, thread, socket, random number generator or hash map order. Each
//!   input comes with a clock reading, and the configuration with a seed. A hunt simulates its first seed twice and
//!   reports a [`Divergence`](crate::Divergence) if the traces differ.
//! - [`Input::Started`] is the first input, and carries the recovered log. A crash can lose any record that was not
//!   durable. [`Journal`] delays responses until their records are on disk.
//! - Messages may be lost, delayed or duplicated, and reordered between two connections.
//! - The [`Disposition`](client::Disposition) of an error says whether the operation definitely did not happen, and which
//!   node to try next. If in doubt, report it as unknown, never as failed.
//!
//! [`TargetFacts::functions`] lists the operations that a target serves, which decides the workloads that it can run.

pub use duress_adapter::*;
pub use duress_core::plugin::{Bug, Group, Opt, OptionError, Opts, Target, TargetFacts};
pub use duress_machine_sim::{Clients, ErasedNodes};
#[cfg(feature = "run")]
pub use duress_node_runtime::{NodeConfig, NodeError};
pub use duress_target_api::*;

/// The imports that most targets need.
pub mod prelude {
    pub use duress_adapter::{Machines, TargetAdapter};
    pub use duress_core::history::{Function, Op, Value};
    pub use duress_core::plugin::{Bug, Group, Opt, OptionError, Opts, Target, TargetFacts};
    pub use duress_core::seed::Seed;
    pub use duress_target_api::client::{Answer, Disposition};
    pub use duress_target_api::{
        ClockReading, Effect, Effects, Input, Journal, Machine, NodeId, Observation, Protocol, Reply, RequestId,
        RequestOrigin, Role, RoleName, Status,
    };
    pub use smol_str::SmolStr;

    pub use crate::Targets;
}
