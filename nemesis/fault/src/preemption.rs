//! The instruction at which a fault preempts threads.

use std::fmt;
use std::time::Duration;

use crate::Share;
use crate::interning::intern;

/// Holds threads just before they execute an instruction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct Preemption {
    /// The name of a function, or the simulator's name for one instruction.
    pub code: Option<&'static str>,
    /// A function whose calls and accesses to memory are preempted at random, in a program that lacks the `code`. At least
    /// one of the two is set.
    pub within: Option<&'static str>,
    /// The longest hold. The seed chooses the length of each.
    pub by: Duration,
    /// The share of the executions that are preempted.
    pub share: Share,
    /// The only execution that is preempted, counted from 1 on each node. It takes the place of `share`.
    pub nth: Option<u32>,
}

impl Preemption {
    /// The limit on [`by`](Self::by). A runnable thread can wait this long on a busy machine. A longer hold is a `stall`.
    pub const MAX_HOLD: Duration = Duration::from_millis(100);

    /// Preempts every execution. Each distinct `code` is stored until the process ends.
    pub fn at(code: &str, by: Duration) -> Preemption {
        Preemption { code: Some(intern(code)), within: None, by, share: Share::ALL, nth: None }
    }

    /// Preempts anywhere in a function. Each distinct name is stored until the process ends.
    pub fn within(function: &str, by: Duration) -> Preemption {
        Preemption { code: None, within: Some(intern(function)), by, share: Share::ALL, nth: None }
    }

    /// The same preemption, with the function that stands for its code in other builds.
    pub fn or_within(self, function: Option<&str>) -> Preemption {
        Preemption { within: function.map(intern), ..self }
    }

    /// The preemption that does not depend on the build or the seed: at any execution, and anywhere in its function.
    pub fn widened(self) -> Preemption {
        Preemption { code: self.code.filter(|_| self.within.is_none()), nth: None, ..self }
    }

    /// The place, as in "`swap+0x1f@0c1d2e3f` in `save`".
    pub fn place(&self) -> String {
        match (self.code, self.within) {
            (Some(code), Some(function)) => format!("`{code}` in `{function}`"),
            (Some(code), None) => format!("`{code}`"),
            (None, function) => format!("the instructions in `{}`", function.unwrap_or_default()),
        }
    }

    /// The same preemption for a share of the executions.
    pub fn with_share(self, share: Share) -> Preemption {
        Preemption { share, ..self }
    }

    /// The same preemption for one execution.
    pub fn only(self, nth: u32) -> Preemption {
        Preemption { share: Share::ALL, nth: Some(nth), ..self }
    }
}

impl Default for Preemption {
    /// Preempts threads before they take a mutex.
    fn default() -> Preemption {
        Preemption::at("pthread_mutex_lock", Duration::from_millis(5)).with_share(Share::percent(10))
    }
}

impl fmt::Display for Preemption {
    /// As in "execution 3 of `save` for up to 5ms".
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.nth {
            Some(nth) => write!(f, "execution {nth}")?,
            None if self.share == Share::ALL && self.code.is_none() => f.write_str("some executions")?,
            None if self.share == Share::ALL => f.write_str("each execution")?,
            None => write!(f, "{} of the executions", self.share)?,
        }
        write!(f, " of {} for up to {:?}", self.place(), self.by)
    }
}
