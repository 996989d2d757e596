//! Simulated runs of programs.
//!
//! The program simulator is a backend named [`SIM`], so its runs are launched, stored and checked like real ones. They
//! also have the supervisor's record, and a fingerprint of everything that an exact replay depends on.

mod divergence;
mod fingerprint;
mod outline;
mod progress;
mod stored;
mod variables;

pub use duress_program_sim_api::*;
use duress_scenario::Scenario;

pub use self::divergence::{StopDivergence, compare_stops};
pub use self::fingerprint::RunFingerprint;
pub use self::outline::Course;
#[cfg(feature = "run")]
pub(crate) use self::progress::ISOLATED;
pub use self::progress::progress;
#[cfg(feature = "run")]
pub(crate) use self::stored::options;
pub use self::stored::{CHECKER, configure, describe, executed, record};
pub(crate) use self::stored::{early_end, storm, user_paths};
pub use self::variables::{caller_variables, is_base_variable};
use crate::{Engine, SIM};

/// Whether `--backend sim` stands for the program simulator, and not for the simulator of state machines.
pub fn applies(engine: &Engine, scenario: &Scenario) -> bool {
    engine.backend(SIM).is_some() && engine.target_of(scenario).is_ok_and(|target| target.machines().is_none())
}
