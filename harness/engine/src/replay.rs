//! Replays a repro: exactly in the simulator, or approximately on a real cluster.

#[cfg(feature = "run")]
pub mod cluster;
#[cfg(feature = "run")]
mod current_target;
mod exact;
#[cfg(feature = "run")]
mod futures;
mod header;
#[cfg(feature = "run")]
mod plan;
#[cfg(feature = "run")]
pub mod programs;
#[cfg(feature = "run")]
mod provenance;
mod report;
mod reproduction;
mod source;
#[cfg(feature = "run")]
pub mod surroundings;
#[cfg(feature = "run")]
mod variables;

pub use exact::{ReplayOptions, replay};
pub use header::ReproHeader;
#[cfg(feature = "run")]
pub use plan::{ReplayPlan, ReplayPlanner};
#[cfg(feature = "run")]
pub use provenance::Provenance;
pub use report::{FixAnswer, NearbyReport, ReplayReport};
#[cfg(feature = "run")]
pub(crate) use reproduction::idle_faults;
pub use reproduction::{Reproduction, Situation, TargetOrigin};
pub use source::{ReproSource, finding_in, parse, runs_programs, stored_simulation};
#[cfg(feature = "run")]
pub use variables::VariableSearch;
