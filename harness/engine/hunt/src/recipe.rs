//! The cases that a guided search chooses, in a form that is independent of the search.

pub(crate) mod random;
pub(crate) mod root;

use std::time::Duration;

use duress_fault::{Rounds, TimedFault};

use self::root::Root;

/// A case, relative to the scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recipe {
    pub(crate) root: Root,
    /// The length of the main phase.
    pub(crate) time: Duration,
    pub(crate) schedule: Vec<TimedFault>,
    /// The length of a round, if the case of programs has several.
    pub(crate) round: Option<Duration>,
    /// Whether a case of programs keeps the scenario's size, settings and workloads, which its seed would otherwise vary.
    pub(crate) is_unvaried: bool,
}

impl Recipe {
    /// The case of a seed, with another length and other faults.
    pub fn new(seed: u64, time: Duration, schedule: Vec<TimedFault>) -> Recipe {
        Recipe { root: Root::Swarm(seed), time, schedule, round: None, is_unvaried: false }
    }

    /// The same case with the scenario's own size, settings and workloads, as a checklist needs it.
    #[doc(hidden)]
    pub fn unvaried(self) -> Recipe {
        Recipe { is_unvaried: true, ..self }
    }

    /// Whether the case is [unvaried](Self::unvaried).
    #[doc(hidden)]
    pub fn is_unvaried(&self) -> bool {
        self.is_unvaried
    }

    /// The same case in rounds of this length. Without a schedule, each round draws its faults from the seed's plan.
    #[doc(hidden)]
    pub fn in_rounds(self, round: Option<Duration>) -> Recipe {
        Recipe { round: round.filter(|round| *round < self.time), ..self }
    }

    /// The length of a round, if there are several.
    #[doc(hidden)]
    pub fn round(&self) -> Option<Duration> {
        self.round
    }

    /// The case with at most this many rounds.
    #[doc(hidden)]
    pub fn first_rounds(&self, count: usize) -> Recipe {
        let rounds = Rounds::new(self.round, self.time);
        let mut faults = rounds.split(&self.schedule);
        faults.truncate(count);
        let time = self.time.min(rounds.start(count));
        Recipe { time, schedule: rounds.join(faults), ..self.clone() }.in_rounds(self.round)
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
