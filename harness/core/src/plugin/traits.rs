//! Targets and workloads, as the core sees them.

use crate::plugin::{Bug, KeySpace, NO_BUG, Opt, OptionError, OptionKind, Opts, TargetFacts};

/// A system under test.
pub trait Target: Sync {
    /// The name used in scenarios.
    fn name(&self) -> &'static str;

    /// A one-line description.
    fn about(&self) -> &'static str;

    /// The category in listings: `replication`, `agreement`, ….
    fn family(&self) -> &'static str {
        "others"
    }

    /// The target's options.
    fn options(&self) -> &'static [Opt];

    /// Makes freshly read options self-contained, so that a stored scenario means the same later: inlines files and
    /// makes directories absolute. Relative paths start at `base`.
    ///
    /// # Errors
    /// If a file can't be read or is invalid.
    fn resolve(&self, options: &mut Opts, base: &std::path::Path) -> Result<(), OptionError> {
        options.resolve_paths(base)
    }

    /// The properties of the configuration with these options.
    ///
    /// # Errors
    /// If the options are incompatible.
    fn facts(&self, options: &Opts) -> Result<TargetFacts, OptionError>;

    /// The facts of a stored run whose options [`facts`](Target::facts) rejects: an earlier version accepted them, or
    /// they name files on another machine. The result is used for checking and reporting, never for running.
    fn stored_facts(&self, _options: &Opts) -> Option<TargetFacts> {
        None
    }

    /// The actions, membership changes and upgrades that the configuration with these options supports.
    fn administration(&self, _options: &Opts) -> super::Administration {
        super::Administration::default()
    }

    /// The user's own names for the nodes. Scenarios accept them, and reports show them.
    fn services(&self, _options: &Opts) -> Vec<super::admin::ServiceNodes> {
        Vec::new()
    }

    /// The faults that the configuration with these options survives one at a time, from which default faults derive.
    fn tolerance(&self, _options: &Opts) -> Option<super::Tolerance> {
        None
    }

    /// The names of the [marks](crate::history::marks) in the target's code. A hunt lists those that it never reached.
    fn marks(&self) -> &'static [&'static str] {
        &[]
    }

    /// The bugs that can be planted in it, by an option of [`OptionKind::Bug`].
    fn bugs(&self) -> Vec<Bug> {
        Vec::new()
    }

    /// The bug that these options plant.
    fn bug(&self, options: &Opts) -> Option<Bug> {
        let (option, _) = options.iter().find(|(option, _)| matches!(option.kind, OptionKind::Bug))?;
        let name = Some(options.choice(option.name)).filter(|name| *name != NO_BUG)?;
        self.bugs().into_iter().find(|bug| bug.name == name)
    }
}

/// The description of a workload.
///
/// The harness interprets three options, which a workload declares with their constructors: the mandatory
/// [`concurrency`](Opt::concurrency), [`rate`](Opt::rate) and [`ops`](Opt::ops). A workload without a rate paces
/// itself.
pub trait Workload: Sync {
    /// The name used in scenarios.
    fn name(&self) -> &'static str;

    /// A one-line description.
    fn about(&self) -> &'static str;

    /// The workload's options.
    fn options(&self) -> &'static [Opt];

    /// Validates the options against each other and against the target.
    ///
    /// # Errors
    /// If they are incompatible.
    fn check(&self, _options: &Opts, _target: &str, _facts: &TargetFacts) -> Result<(), OptionError> {
        Ok(())
    }

    /// The functions that the workload invokes.
    fn functions(&self, options: &Opts) -> Vec<&'static str>;

    /// The keys that the workload uses. Workloads can run together if their keys or their functions differ.
    fn key_space(&self, _options: &Opts) -> KeySpace {
        KeySpace::Any
    }

    /// Unsupported options that users might expect, each with an alternative.
    fn lacks(&self) -> &'static [(&'static str, &'static str)] {
        &[]
    }

    /// Whether clients hold a resource, so that a fault can target the holder.
    fn holds(&self) -> bool {
        false
    }

    /// Whether fencing tokens protect the held resource.
    fn fences(&self, _options: &Opts) -> bool {
        false
    }
}
