//! The parts of a guided search: features, the corpus and its files, and the explorer that carries out scripts in
//! simulated state machines. The planner decides when each is used.

mod cluster;
mod corpus;
mod explorer;
mod features;
mod margins;
mod store;
mod task;
mod tracker;
mod watcher;

use duress_scenario::{Faults, Scenario};

pub(crate) use self::corpus::Corpus;
pub use self::corpus::{Checkpoint, Moment};
pub use self::features::Feature;
pub use self::store::CaseFormat;
pub(crate) use self::task::{Explored, SearchSpace};
use crate::ExtraFaults;
pub use crate::aiming::Repertoire;
pub use crate::recipe::Recipe;
pub use crate::recipe::root::Root;

/// Whether a guided search has any faults to choose. A script leaves it only the additional kinds.
pub fn can_guide(scenario: &Scenario, extras: &ExtraFaults) -> bool {
    matches!(scenario.faults, Faults::Planned(_)) || Repertoire::new(scenario, extras).disrupts()
}
