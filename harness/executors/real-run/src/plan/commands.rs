//! The test commands that a run is to execute.

use std::time::Duration;

use duress_core::history::commands::CommandKind;
use duress_core::plugin::admin::Step;
use smol_str::SmolStr;

/// A workload of test commands.
#[derive(Clone, Debug)]
pub struct CommandPlan {
    /// Where the commands come from.
    pub source: CommandSource,
    /// The most drivers that run at once.
    pub concurrency: usize,
    /// The mean time between two starts.
    pub interval: Duration,
    /// The time limit of a command. For one that runs under faults, it begins when the main phase ends.
    pub timeout: Duration,
    /// The names of the drivers that may fail under faults.
    pub may_fail: Vec<SmolStr>,
}

impl CommandPlan {
    /// The name of a project's audit among its commands.
    pub const AUDIT: &str = "audit";

    pub(crate) fn is_for_project(&self) -> bool {
        matches!(self.source, CommandSource::Project { .. })
    }

    pub(crate) fn is_single(&self) -> bool {
        matches!(self.source, CommandSource::Single(_))
    }

    pub(crate) fn has_templates(&self) -> bool {
        matches!(self.source, CommandSource::Templates { .. })
    }
}

/// The origin of test commands.
#[derive(Clone, Debug)]
pub enum CommandSource {
    /// The scenario. A run executes all first and final commands, in order.
    Listed(Vec<TestCommand>),
    /// A project's ordinary tests and health checks. First and final commands are repeated until they pass.
    Project {
        /// All commands. The tests are the first one, if they run before the faults.
        commands: Vec<TestCommand>,
        /// Whether the run finds out if the first commands can be repeated.
        is_trial: bool,
    },
    /// One test, which runs once at the start of the main phase, and ends it.
    Single(TestCommand),
    /// The Antithesis test templates on the nodes. A run uses one template, with one first and one final command.
    Templates {
        /// The template. By default the seed chooses one.
        name: Option<SmolStr>,
        /// Whether some node must report `setup_complete` first.
        awaits_setup: bool,
        /// The commands that the scenario refers to, which must exist.
        required: Vec<SmolStr>,
    },
}

/// One test command.
#[derive(Clone, Debug)]
pub struct TestCommand {
    /// The name in the history.
    pub name: SmolStr,
    /// When the command runs.
    pub kind: CommandKind,
    /// The step that executes it.
    pub step: Step,
    /// The nodes of which each execution runs on one, or refers to one if it runs on a client host.
    pub nodes: Vec<usize>,
}
