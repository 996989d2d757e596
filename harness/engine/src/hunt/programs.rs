//! The executor of real processes, where a seed fixes the schedule but not the outcome, and of simulated programs, where
//! it fixes both.
//!
//! Runs take seconds, so every result goes to a journal, and a resumed hunt repeats none of them. The shrinker sees
//! runs only through a `Runner`, so it works on any backend and is tested without processes.

mod assumptions;
mod blocks;
mod candidates;
mod checklist;
mod clock;
mod cluster;
mod determinism;
mod economy;
mod events;
mod executor;
mod experience;
mod features;
mod finding;
mod fix_check;
mod flakiness;
mod implied;
mod informed;
mod journal;
mod landmarks;
mod liveness;
mod nearby;
mod outcome;
mod pin;
mod probe;
mod races;
mod recheck;
mod regressions;
mod replacements;
mod settings;
mod shrink;
mod sizes;
mod swarm;
#[cfg(test)]
mod tests;
mod time_limits;
mod traffic;
mod trials;
mod variables;
mod window;

pub(super) use executor::ProgramExecutor;
pub use fix_check::{FixCheck, FixReport};
pub use probe::Goal;
