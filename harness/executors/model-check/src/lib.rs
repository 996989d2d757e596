//! Exhaustive model checking of a small cluster, with [stateright](https://www.stateright.rs).
//!
//! [`check`] explores the state space, and [`explore`] serves stateright's explorer. The machines are the same types
//! that run as processes. A state holds each node with its timers and disk, the messages in flight, and the clients'
//! history. The actions are message delivery or duplication, a timer firing on time or late, a sync completing, a crash
//! that keeps any prefix of the unsynced writes, fencing, and a client request. Loss, delay, pauses, partitions and
//! dead nodes are paths on which a message is not delivered or a node takes no step.
//!
//! **Properties.** The history passes the workload's checker (see [`ModelWorkload`]). At most one node leads in a term. Nodes
//! with the same applied index have the same log. To rule out vacuous results, some state must have a leader, and in
//! some state all operations must have succeeded.
//!
//! [`TypedModelNodes`] implements [`ModelNodes`] for any [`ModelCheckable`](duress_target_api::ModelCheckable) protocol, which can
//! reduce its state space with [`ModelHints`](duress_target_api::ModelHints).
//!
//! **Abstractions**
//! - All nodes share one monotonic clock. It advances only when a timer fires: to the timer's deadline, or past all
//!   timeouts if the timer is late. Leases are therefore explored with perfect clocks, and for locks only fencing
//!   tokens are checked.
//! - Wall clocks are constant, and an hour apart with [`Bounds::skewed_clocks`].
//! - A machine can normalize irrelevant durations (`ModelHints::tamed`).
//! - Requests arrive instantly. So do responses, unless retries are enabled. A request with an immediate, definite
//!   refusal is treated as never sent.
//! - A disk loses a suffix of its unsynced writes, and never tears or corrupts one.
//! - [`Bounds`] limits everything else, including terms, without which leaders could duel forever.
#![warn(missing_docs)]

mod actions;
mod bounds;
mod check;
mod cluster;
mod counterexample;
mod describe;
mod history;
mod model;
mod nodes;
mod state;
mod transition;
mod typed;

pub use duress_workload_api::ModelWorkload;

pub use bounds::Bounds;
pub use check::{Exploration, ExplorationProgress, SearchLimits, StopReason, check, explore};
pub use counterexample::{PathStep, StepLocation, ViolationPath};
pub use nodes::{ErasedValue, ModelEffect, ModelInput, ModelNode, ModelNodes, ModelStepResult};
pub use typed::TypedModelNodes;
