//! Optional hints for the model checker.

use std::fmt;

use crate::Machine;

/// The delay with which a pending timer fires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum TimerDelay {
    /// At its deadline, or immediately if the deadline has passed.
    OnTime,
    /// Late enough that every timeout on every node has expired.
    Late,
}

/// Hints for exploring a machine. The defaults are sound for any machine. Overrides reduce the state space and make
/// traces easier to read.
#[derive(Clone, Copy)]
pub struct ModelHints<M: Machine> {
    /// Adjusts durations to minimize the number of distinct clock values. Safety must not depend on the adjusted
    /// durations.
    pub tamed: fn(&M::Config) -> M::Config,
    /// The firing delays of a timer that lead to distinct behaviour.
    pub paces: fn(&M, &M::Config, M::Timer) -> &'static [TimerDelay],
    /// Maps a status term to the round or epoch that the term bound limits.
    pub round: fn(&M::Config, u64) -> u64,
    /// Whether the cluster is operational only after every timer has fired once, starting with the first node's.
    pub wound_up: bool,
    /// Describes a received message for a trace.
    pub message: fn(&M::Config, &M::Message) -> String,
    /// Describes a node's reaction to a timer for a trace.
    pub timer: fn(&M, M::Timer, TimerDelay) -> String,
}

impl<M: Machine> Default for ModelHints<M> {
    fn default() -> Self {
        ModelHints {
            tamed: M::Config::clone,
            paces: |_, _, _| &[TimerDelay::OnTime, TimerDelay::Late],
            round: |_, term| term,
            wound_up: false,
            message: |_, message| format!("{message:?}"),
            timer: |_, timer, _| format!("fires timer {timer:?}"),
        }
    }
}

impl<M: Machine> fmt::Debug for ModelHints<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ModelHints").field("wound_up", &self.wound_up).finish_non_exhaustive()
    }
}
