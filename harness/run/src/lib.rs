//! Drives one run in the real world: deploys a target, puts clients to work, lets the nemesis
//! hurt it, heals it, asks a last time, and records everything in one history.
//!
//! It runs where a back end has hosts, and knows that only by the traits of `duress-deploy-api`. It
//! knows how things are run, not what they mean: a [`Target`]
//! translates between operations and a system's own messages, a workload decides what is asked,
//! and nobody here looks at the history that comes out.
//!
//! - [`run`] is the whole story, phase by phase.
//! - [`Recorder`] is the one clock and the one order of events.
//! - [`Progress`] is what a spectator may look at while it goes on.

mod capabilities;
mod clients;
mod clock_skew;
mod cluster;
mod control;
mod error;
mod frames;
mod interactive;
mod nemesis;
mod panics;
mod phases;
mod plan;
mod probes;
mod progress;
mod read_back;
mod recorder;
mod scheduler;
mod self_test;
mod setup;
mod target;

pub use capabilities::{Refusal, check, families_of, shown_by};
pub use control::{FaultLook, Hand, Look, NodeLook, Shown, Wish};
pub use error::RunError;
pub use plan::{Ended, Plan, SelfTest, Stop};
pub use progress::{Progress, Snapshot};
pub use recorder::{Onlooker, Recorder};
pub use setup::run;
pub use target::{ClientReport, Ending, Moved, NodeMessage, ProcessPlan, Tampered, Target, TargetError};
