//! How a machine looks to a model checker, where that is more than the contract says.

use std::fmt;

use crate::Machine;

/// When a timer that is set runs out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Pace {
    /// At its time, or now if that has passed.
    OnTime,
    /// Long after: so late that every time-out of every node has passed.
    Late,
}

/// How a machine is explored. Every default is sound, whatever the machine does; others make for fewer
/// states and plainer words.
#[derive(Clone, Copy)]
pub struct Explored<M: Machine> {
    /// The same protocol with times that make for few clock values. No safety argument may rest on
    /// the lengths that it changes.
    pub tamed: fn(&M::Config) -> M::Config,
    /// The ways in which a timer may run out that differ in what the machine does.
    pub paces: fn(&M, &M::Config, M::Timer) -> &'static [Pace],
    /// The number that a bound of terms counts, from a status' term: a round, an epoch.
    pub round: fn(&M::Config, u64) -> u64,
    /// Whether a cluster is at work only after every timer has run out once, the first node's first.
    pub wound_up: bool,
    /// A message in words, as what somebody receives.
    pub message: fn(&M::Config, &M::Message) -> String,
    /// What the node does whose timer runs out, in words.
    pub timer: fn(&M, M::Timer, Pace) -> String,
}

impl<M: Machine> Default for Explored<M> {
    fn default() -> Self {
        Explored {
            tamed: M::Config::clone,
            paces: |_, _, _| &[Pace::OnTime, Pace::Late],
            round: |_, term| term,
            wound_up: false,
            message: |_, message| format!("{message:?}"),
            timer: |_, timer, _| format!("has its timer {timer:?} run out"),
        }
    }
}

impl<M: Machine> fmt::Debug for Explored<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Explored").field("wound_up", &self.wound_up).finish_non_exhaustive()
    }
}
