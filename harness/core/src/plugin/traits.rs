//! Targets and workloads, as the core sees them.

use crate::plugin::{Bug, Facts, Kind, NO_BUG, Opt, Opts, Problem};

/// A system under test.
pub trait Target: Sync {
    /// Its name, as in a scenario.
    fn name(&self) -> &'static str;

    /// What it is, in one line.
    fn about(&self) -> &'static str;

    /// What it is listed with: `replication`, `agreement`, ….
    fn family(&self) -> &'static str {
        "others"
    }

    /// What can be chosen about it.
    fn options(&self) -> &'static [Opt];

    /// Makes freshly read options self-contained, so that a stored scenario means the same later: inlines files and
    /// makes directories absolute. Relative paths start at `base`.
    ///
    /// # Errors
    /// If a file can't be read or is invalid.
    fn resolve(&self, options: &mut Opts, base: &std::path::Path) -> Result<(), Problem> {
        options.settle(base)
    }

    /// What it is with these options.
    ///
    /// # Errors
    /// If they don't go together.
    fn facts(&self, options: &Opts) -> Result<Facts, Problem>;

    /// The facts of a stored run whose options [`facts`](Target::facts) rejects: an earlier version accepted them, or
    /// they name files on another machine. The result is used for checking and reporting, never for running.
    fn stored_facts(&self, _options: &Opts) -> Option<Facts> {
        None
    }

    /// The bugs that can be planted in it, by an option of [`Kind::Bug`].
    fn bugs(&self) -> Vec<Bug> {
        Vec::new()
    }

    /// The bug that these options plant.
    fn bug(&self, options: &Opts) -> Option<Bug> {
        let (option, _) = options.iter().find(|(option, _)| matches!(option.kind, Kind::Bug))?;
        let name = Some(options.choice(option.name)).filter(|name| *name != NO_BUG)?;
        self.bugs().into_iter().find(|bug| bug.name == name)
    }
}

/// What is asked of a target.
///
/// The core owns three options, which a workload declares by their constructors:
/// [`concurrency`](Opt::concurrency), which every workload has, [`rate`](Opt::rate) and
/// [`ops`](Opt::ops). One without a rate has a pace of its own, which is left alone.
pub trait Workload: Sync {
    /// Its name, as in a scenario.
    fn name(&self) -> &'static str;

    /// What it is, in one line.
    fn about(&self) -> &'static str;

    /// What can be chosen about it.
    fn options(&self) -> &'static [Opt];

    /// Whether these options go together, and with a target of this name and these facts.
    ///
    /// # Errors
    /// If they don't.
    fn check(&self, _options: &Opts, _target: &str, _facts: &Facts) -> Result<(), Problem> {
        Ok(())
    }

    /// The names of the operations that it asks of the target.
    fn functions(&self, options: &Opts) -> Vec<&'static str>;

    /// Options that other workloads have and this one hasn't, although one could think so, and
    /// what to do instead.
    fn lacks(&self) -> &'static [(&'static str, &'static str)] {
        &[]
    }

    /// Whether its clients hold something for a while, so that a fault can hit who does.
    fn holds(&self) -> bool {
        false
    }

    /// Whether what they hold is protected by fencing tokens.
    fn fences(&self, _options: &Opts) -> bool {
        false
    }
}
