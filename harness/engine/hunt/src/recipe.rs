//! The cases that a guided search chooses, in a form that is independent of the search.

pub(crate) mod random;
pub(crate) mod root;

use std::time::Duration;

use duress_fault::TimedFault;

use self::root::Root;

/// A case, relative to the scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recipe {
    pub(crate) root: Root,
    /// The length of the main phase.
    pub(crate) time: Duration,
    pub(crate) schedule: Vec<TimedFault>,
}

impl Recipe {
    /// The case of a seed, with another length and other faults.
    pub fn new(seed: u64, time: Duration, schedule: Vec<TimedFault>) -> Recipe {
        Recipe { root: Root::Swarm(seed), time, schedule }
    }

    /// The seed of the case.
    pub fn seed(&self) -> u64 {
        self.root.seed()
    }

    /// The length of the main phase.
    pub fn time(&self) -> Duration {
        self.time
    }

    /// The faults.
    pub fn schedule(&self) -> &[TimedFault] {
        &self.schedule
    }
}
