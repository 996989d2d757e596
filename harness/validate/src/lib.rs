//! Evaluates configurations of a target in the simulator.
//!
//! [`assessment`] decides whether one configuration is safe, from static rules, hunts, model checking and service
//! levels. [`matrix`] tries every combination of some options, and [`boundary`] searches for the value at which safety
//! changes. [`compare`] and [`classify`] measure costs and trade-offs.

pub mod assessment;
pub mod boundary;
pub mod classify;
pub mod compare;
mod environment;
pub mod matrix;
mod metrics;
pub mod service_levels;
mod trial;

pub use metrics::RunMetrics;
pub use trial::{LoadVariant, PropertyResult, SafetyVerdict, Trial, TrialRunner};
