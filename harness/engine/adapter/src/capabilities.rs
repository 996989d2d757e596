//! The traits through which the harness uses a target.

#[cfg(feature = "runtime")]
use std::os::unix::net::UnixStream;

#[cfg(feature = "model-check")]
use duress_core::plugin::TargetFacts;
use duress_core::plugin::{Opts, Target};
use duress_machine_sim::{Clients, ErasedNodes};
#[cfg(feature = "model-check")]
use duress_model_check::ModelNodes;
#[cfg(feature = "runtime")]
use duress_node_runtime::{NodeConfig, NodeError};
use thiserror::Error;

#[cfg(feature = "runtime")]
use crate::programs::ProgramAdapter;

/// A target together with the means to run it.
pub trait TargetAdapter: Send + Sync {
    /// The target's name, options and guarantees.
    fn target(&self) -> &'static dyn Target;

    /// The state-machine adapter, if the nodes are state machines and can therefore be simulated.
    fn machines(&self) -> Option<&dyn MachineAdapter> {
        None
    }

    /// The program adapter, if the nodes are unmodified external programs.
    #[cfg(feature = "runtime")]
    fn programs(&self) -> Option<&dyn ProgramAdapter> {
        None
    }

    /// Scenario templates for `duress init`.
    fn starts(&self) -> &'static [ScenarioTemplate] {
        &[]
    }
}

/// A scenario template.
#[derive(Clone, Copy, Debug)]
pub struct ScenarioTemplate {
    /// The one-word name by which users select the template.
    pub kind: &'static str,
    /// A short description.
    pub about: &'static str,
    /// The directory prefix that paths in the template use, with a trailing slash.
    pub folder: &'static str,
    /// File names and contents. The first file is the scenario.
    pub files: &'static [(&'static str, &'static str)],
}

/// A target whose nodes are machines.
pub trait MachineAdapter: Send + Sync {
    /// Builds the machine configuration that is passed to node processes. Random choices derive from `seed`.
    fn config(&self, options: &Opts, seed: u64) -> serde_json::Value;

    /// Runs a node in this process until shutdown or a disk failure.
    ///
    /// # Errors
    /// If the node cannot start or its disk fails.
    #[cfg(feature = "runtime")]
    fn run_node(&self, config: NodeConfig, control: Option<UnixStream>) -> Result<(), NodeError>;

    /// The machines as the model checker sees them.
    ///
    /// # Errors
    /// If the target does not support model checking.
    #[cfg(feature = "model-check")]
    fn explored(
        &self,
        options: &Opts,
        facts: &TargetFacts,
        seed: u64,
    ) -> Result<Box<dyn ModelNodes>, NotModelCheckable>;

    /// Creates the machines for the simulator.
    fn simulated(&self) -> Box<dyn SimulatedTarget>;

    /// Whether the machines can be copied, as the `adversary` fault requires.
    fn is_cloneable(&self) -> bool {
        true
    }
}

/// Builds a target's simulated nodes in any configuration, reusing allocations between runs.
pub trait SimulatedTarget: Send {
    /// Returns the type-erased nodes for a run.
    fn nodes(&mut self, options: &Opts, seed: u64, clients: Clients) -> &mut dyn ErasedNodes;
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
