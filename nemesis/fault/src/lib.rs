//! Faults, their targets and their schedules, as pure data.
//!
//! A [`Fault`] is abstract ("isolate the leader"). At injection time, [`Fault::resolve`] uses a [`ClusterView`] of the
//! cluster to produce a [`ResolvedFault`] fault with concrete hosts and directed links. A [`Schedule`] is a timed list of
//! faults, either scripted or drawn from a seed by a [`Plan`]. Every choice is a function of the seed and the fault's
//! number, so removing one fault leaves the others unchanged.
//!
//! This crate does not inject, verify or heal faults.

mod admin;
mod coverage;
mod defaults;
mod disk_scope;
mod effect;
mod fault;
mod grudge;
mod interning;
mod kind;
mod log_pattern;
mod lookup;
mod plan;
mod preemption;
mod resolve;
mod rounds;
mod schedule;
mod selector;
mod share;
mod skew;
mod trigger;
mod watcher;

pub use admin::{AdminFault, Damage, DataFault};
pub use coverage::{Coverage, Situation};
pub use disk_scope::DiskScope;
pub use duress_core::seed::DelayDistribution;
pub use duress_deploy_api::traps::{DiskCall, ProgramEvent};
pub use effect::{
    Checksum, ClockChange, Clocks, DiskFault, DiskModel, Effect, HostFault, LinkFault, Nanos, SLICE, tampered,
};
pub use fault::Fault;
pub use grudge::{Grudge, Sides};
pub use kind::{Kind, On};
pub use log_pattern::LogPattern;
pub use lookup::LookupFailure;
pub use plan::Plan;
pub use preemption::Preemption;
pub use resolve::{ClusterView, ResolvedFault, Unresolvable};
pub use rounds::Rounds;
pub use schedule::{Leeway, Schedule, TimedFault};
pub use selector::Selector;
pub use share::Share;
pub use skew::{ClockKind, Skew};
pub use trigger::{FaultTransition, Trigger, TriggerRole, Window};
pub use watcher::TriggerWatcher;

/// The name of a host: a node (`n1`) or a client host (`c1`).
pub type Host = smol_str::SmolStr;
