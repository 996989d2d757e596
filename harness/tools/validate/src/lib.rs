//! Evaluates configurations of a target in the simulator or on real processes.
//!
//! [`assessment`] decides whether one configuration is safe, from static rules, hunts, model checking and service
//! levels. [`matrix`] tries every combination of some options, and [`boundary`] searches for the value at which safety
//! changes. [`compare`] and [`classify`] measure costs and trade-offs. [`guarantees`] tests a database's own
//! configuration file.
//!
//! To validate a scenario, pass a [`TrialRunner::simulated`] to [`assessment::assess`]. Each result converts to a
//! [`output::ValidateOutput`], which writes `validate.json`.

pub mod assessment;
pub mod boundary;
pub mod classify;
pub mod compare;
mod environment;
pub mod guarantees;
pub mod matrix;
mod metrics;
pub mod output;
mod real;
mod sample;
pub mod service_levels;
mod trial;

pub use metrics::RunMetrics;
pub use real::{RealRun, RealRunner, RunObserver};
pub use trial::{LoadVariant, PropertyResult, SafetyVerdict, Trial, TrialRunner};
