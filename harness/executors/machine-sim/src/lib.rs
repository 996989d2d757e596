//! A deterministic simulator of a cluster, its network, disks, clocks and clients, on one thread in virtual time.
//!
//! [`Simulator::run`] executes a [`SimPlan`] with the same machines, generators, schedules and history format as a real
//! run, so the same checkers apply. Time jumps from event to event, so idle time is free. A run is determined by its
//! plan and seed and can be replayed exactly: this crate uses no files, sockets, threads, wall clocks, random streams
//! or hash-map order.
//!
//! Each decision is a function of the seed and a stable key, such as the n-th message of a link or the n-th sync of a
//! disk. Removing a fault or an operation therefore leaves the other decisions unchanged, as far as the run itself
//! stays the same.
//!
//! - [`SimPlan`] configures the run, its faults, and the behaviour of the network, disks and clocks.
//! - [`ErasedNodes`] hides the machines behind a trait, so that the simulator is compiled only once. [`TypedNodes`]
//!   implements it for any machine and a [`Service`], which translates between history operations and the machine's
//!   requests.
//! - [`SimRun`] is the result: the history, a trace hash, statistics and fault [coverage](SimRun::coverage).
//! - [`SimObserver`] observes every event, for readable traces.
//! - [`Execution`] is a run that a guided search steers and rewinds, based on summaries of each [`NodeStep`].
//!
//! Internally, `state` holds all mutable state. `phases`, `clients`, `calls`, `connections`, `node`, `step` and
//! `nemesis` act on it without using each other's types, and `simulator` dispatches events to them.

mod activity;
mod admin;
mod calls;
mod clients;
mod clock;
mod connections;
mod digest;
mod disk;
mod erased;
mod event;
mod event_queue;
mod execution;
mod host;
mod link_faults;
mod nemesis;
mod network;
mod node;
mod numbering;
mod observer;
mod phases;
mod plan;
mod result;
mod rewindable;
mod self_test;
mod service;
mod simulator;
mod slot;
mod state;
mod step;
mod step_summary;
mod typed;

pub use activity::{Cause, NodeStep};
pub use admin::{unsupported, unsupported_effect};
pub use digest::Digest;
pub use duress_fault::TimedFault;
pub use duress_lifecycle::Done;
pub use duress_scheduler::RunConfig;
pub use erased::{Effect, ErasedNodes, Input, Logs, Store, ValueHandle};
pub use execution::{Controls, EventHook, Execution};
pub use numbering::{Numbered, Numbering, Numbers};
pub use observer::{SimEvent, SimObserver};
pub use plan::{Clocks, Crash, Disk, Latency, Network, RandomizedMessages, SimPlan, Transport};
pub use result::{SimOutcome, SimRun, Stats};
pub use service::{Clients, Service};
pub use simulator::Simulator;
pub use typed::TypedNodes;
