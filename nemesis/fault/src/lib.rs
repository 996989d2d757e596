//! What can be done to a cluster, as pure data: faults, whom they hit, and when.
//!
//! A [`Fault`] says what is wanted ("isolate the primary"); [`Fault::resolve`] turns it, at the
//! moment of injection and with a [`View`] of the cluster, into a [`Resolved`] fault that names
//! hosts and directed links. A [`Schedule`] is a timed list of faults, either written by hand or
//! drawn from a seed by a [`Plan`]. Every choice is a function of the seed and of the fault's
//! number, so removing one fault leaves all others as they were.
//!
//! This crate knows nothing of how a fault is applied, proven or healed.

mod defaults;
mod effect;
mod fault;
mod grudge;
mod kind;
mod plan;
mod resolve;
mod schedule;
mod selector;
mod trigger;

pub use duress_core::seed::Shape;
pub use effect::{
    Checksum, ClockChange, Clocks, DiskHarm, DiskModel, Effect, HostHarm, LinkHarm, Nanos, SLICE, Share, tampered,
};
pub use fault::Fault;
pub use grudge::{Grudge, Sides};
pub use kind::{Kind, On};
pub use plan::Plan;
pub use resolve::{Resolved, Unresolvable, View};
pub use schedule::{Leeway, Schedule, Timed};
pub use selector::Selector;
pub use trigger::{Lookout, Part, Trigger, Turn};

/// The name of a host: a node (`n1`) or a client host (`c1`).
pub type Host = smol_str::SmolStr;
