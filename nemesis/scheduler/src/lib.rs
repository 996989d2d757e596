//! The fault scheduler, shared by the simulator and real runs. It decides when each fault is injected, healed or
//! abandoned, which hosts it affects, and what the history records.
//!
//! A [`FaultScheduler`] receives events (a timer expired, a node changed role or was fenced, a fault was injected, measured
//! or healed) and returns [`FaultCommand`]s. A driver executes them and makes no decisions, so simulated and real runs differ
//! only in the mechanics of a fault.
//!
//! The scheduler is sans-IO and deterministic. Times are nanoseconds on the driver's clock, and waiting is a command
//! whose [`FaultTimer`] the driver passes back on expiry. Commands must be executed in order, each with its follow-up
//! commands before the next. If that takes time, as probes do, the driver must not interleave anything except a heal
//! that is [due](FaultScheduler::next_heal).
//!
//! The states of a fault:
//!
//! ```text
//! awaiting trigger ─> due ─> Observe ─> Inject ─> Measure ─> active ─> Heal ─> Measure ─> done
//! │                          └─ no target: retry ─┐
//! └───────────────────────────────────────────────┴─> abandoned: recorded as not injected
//! ```
//!
//! A fault without a duration is healed as soon as it is verified. A permanent fault passes through the same states, but
//! its heal undoes nothing.
//!
//! Unscheduled faults are numbered above [`UNSCHEDULED`]: a fenced node, a node that exited by itself, and the nodes
//! that are held back while a quorum must serve alone.
//!
//! This crate must not depend on fault implementations or targets.

mod command;
mod measurement;
mod quorum;
mod run_config;
mod scheduler;
mod values;

pub use command::{ClusterSnapshot, FaultCommand, FaultTimer, NodeSnapshot};
pub use measurement::{FaultFindings, affected_calls};
pub use quorum::QuorumSplit;
pub use run_config::RunConfig;
pub use scheduler::{
    ActiveFault, FaultActivity, FaultScheduler, FenceDecision, NextStart, OutageCause, TRIGGERS_FAULT, is_precise,
};
pub use values::ObservedValues;

use std::time::Duration;

/// Unscheduled faults are numbered above this value.
pub const UNSCHEDULED: u64 = 1 << 32;
/// The minimum time that a fault waits for its target, such as a primary or a lock holder.
pub const MIN_TARGET_WAIT: Duration = Duration::from_secs(3);
/// The retry interval of a fault that has no target.
pub const RETRY_INTERVAL: Duration = Duration::from_millis(5);
/// The delay before a fenced or exited node is restarted. If faults are active, the restart instead follows the last
/// heal.
pub const REPAIR_DELAY: Duration = Duration::from_secs(1);
