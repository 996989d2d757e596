//! The traits through which the harness uses a target.

#[cfg(feature = "runtime")]
use std::os::unix::net::UnixStream;

#[cfg(feature = "model-check")]
use duress_core::plugin::Facts;
use duress_core::plugin::{Opts, Target};
#[cfg(feature = "model-check")]
use duress_model_check::Nodes;
#[cfg(feature = "runtime")]
use duress_runtime::{NodeConfig, NodeError};
use duress_sim::{Clients, Fleet};
use thiserror::Error;

#[cfg(feature = "runtime")]
use crate::programs::AsPrograms;

/// A target with all that runs it.
pub trait Kit: Send + Sync {
    /// What it says of itself.
    fn target(&self) -> &'static dyn Target;

    /// Whether its nodes are machines, which can be simulated.
    fn machines(&self) -> Option<&dyn AsMachines> {
        None
    }

    /// Whether its nodes are programs that know nothing of Duress.
    #[cfg(feature = "runtime")]
    fn programs(&self) -> Option<&dyn AsPrograms> {
        None
    }

    /// Scenarios to begin from, for `duress init`.
    fn starts(&self) -> &'static [Start] {
        &[]
    }
}

/// A scenario to begin from.
#[derive(Clone, Copy, Debug)]
pub struct Start {
    /// What a user calls it: one word.
    pub kind: &'static str,
    /// What it is, in half a sentence.
    pub about: &'static str,
    /// The folder that its files name as their own, with a slash at its end.
    pub folder: &'static str,
    /// Its files by their names; the first is the scenario.
    pub files: &'static [(&'static str, &'static str)],
}

/// A target whose nodes are machines.
pub trait AsMachines: Send + Sync {
    /// The configuration of its machines that options ask for, as a node's process takes it; what is
    /// drawn at random is drawn from `seed`.
    fn config(&self, options: &Opts, seed: u64) -> serde_json::Value;

    /// Runs a node in this process, until it is told to end or its disk fails.
    ///
    /// # Errors
    /// If it can't start, or its disk fails.
    #[cfg(feature = "runtime")]
    fn run_node(&self, config: NodeConfig, control: Option<UnixStream>) -> Result<(), NodeError>;

    /// The machines as the model checker sees them.
    ///
    /// # Panics
    /// If the target does not support model checking. Prefer [`try_explored`](Self::try_explored).
    #[cfg(feature = "model-check")]
    fn explored(&self, options: &Opts, facts: &Facts, seed: u64) -> Box<dyn Nodes>;

    /// The machines as the model checker sees them.
    ///
    /// # Errors
    /// If the target does not support model checking.
    #[cfg(feature = "model-check")]
    fn try_explored(&self, options: &Opts, facts: &Facts, seed: u64) -> Result<Box<dyn Nodes>, NotModelCheckable> {
        Ok(self.explored(options, facts, seed))
    }

    /// The same machines for the simulated world.
    fn simulated(&self) -> Box<dyn Simulated>;

    /// Whether the machines can be copied, as the `adversary` fault requires.
    fn is_cloneable(&self) -> bool {
        true
    }
}

/// Machines for the simulated world, of one target in any configuration. What one run needed, the next
/// uses again.
pub trait Simulated: Send {
    /// The fleet of a run.
    fn fleet(&mut self, options: &Opts, seed: u64, clients: Clients) -> &mut dyn Fleet;
}

/// Model checking was requested for a target that does not support it.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
#[error(
    "the target `{target}` is registered without model checking: implement Clone, Debug, Eq and Hash for its \
     machine and register it with `Machines::new()`, or use `hunt`"
)]
#[non_exhaustive]
pub struct NotModelCheckable {
    /// The target's name.
    pub target: &'static str,
}
