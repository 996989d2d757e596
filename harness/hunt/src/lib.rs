//! Hunting: many simulated runs of a scenario, looking for one that breaks a promise; making it
//! small; keeping it, so that it can be repeated exactly.
//!
//! - [`Case`] is one run with every decision spelled out; [`draw`] draws one from a scenario and a
//!   seed.
//! - [`hunt()`] runs many of them on all cores and says what it [found](Hunted).
//! - [`shrink()`] makes a case smaller while it violates the same [`Property`].
//! - [`Repro`] is the file that a finding is kept in.
//! - [`search_nearby`] looks for a stored violation after the code has changed.
//! - [`counterexample`] and [`trace`] tell what happens in a run.
//!
//! What runs a case is a [`Simulator`], which whoever knows the target provides.

mod case;
pub mod counterexample;
pub mod coverage;
mod determinism;
mod nearby;
mod repro;
mod search;
mod shrink;
mod simulator;
pub mod statistics;
mod swarm;
pub mod trace;
mod violation;

pub use case::{Case, Done, Gap, Selected, Selection};
pub use determinism::Divergence;
pub use nearby::{Nearby, Recurrence, search_nearby};
pub use repro::{Repro, ReproError};
pub use search::{BUDGET, Found, Growth, Hunted, Options, Progress, case, hunt};
pub use shrink::{Shrunk, Size, concrete, shrink};
pub use simulator::{MakeSimulator, Simulator};
pub use swarm::{Extras, draw, implied};
pub use trace::{Step, What};
pub use violation::{Judgement, Property, Violation, judge};
