//! The checker trait and its settings.

use duress_core::plugin::{Opt, Opts};

use crate::budget::Budget;
use crate::initial::Initial;
use crate::isolation::Levels;
use crate::obligation::Obligation;
use crate::report::Report;
use crate::run::Run;

/// Settings shared by all checkers.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// Time and memory limits.
    pub budget: Budget,
    /// Whether every answer of a search must be confirmed by an independent verifier.
    pub certify: bool,
    /// The number of semaphore permits, if known.
    pub permits: Option<u64>,
    /// The state at the start of the history.
    pub initial: Initial,
    /// The required isolation levels. Empty means the strongest level.
    pub isolation: Levels,
}

impl From<Budget> for Settings {
    fn from(budget: Budget) -> Settings {
        Settings { budget, ..Settings::default() }
    }
}

/// The part of a [`Run`] that a checker reads. Only that part of a stored history is expanded for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reads {
    /// Anything.
    All,
    /// The operations, and the events other than invocations and completions. It does not index the events.
    Operations,
    /// The same without the harness's probes, as in [`check_workload`](crate::check_workload).
    Workload,
    /// The same without any operation.
    OtherEvents,
    /// Anything, but only through [`Run::view`]. Nothing is expanded, so [`Run::operations`] may be empty.
    Packed,
}

/// Computes a verdict for a live, stored or imported history.
pub trait Checker: Send + Sync {
    /// A short, stable name that selects the checker.
    fn name(&self) -> &'static str;

    /// A one-line description of the supported operations and the property checked.
    fn about(&self) -> &'static str;

    /// Whether the checker supports this initial state. If not, reported violations may be spurious.
    fn supports(&self, initial: &Initial) -> bool {
        *initial == Initial::Usual
    }

    /// The options that a scenario can set.
    fn options(&self) -> &'static [Opt] {
        &[]
    }

    /// Returns a copy configured with these options, or `None` if the checker has no options.
    fn with(&self, _options: &Opts) -> Option<Box<dyn Checker>> {
        None
    }

    /// Checks one history. Always returns within the budget, with [`Verdict::Unknown`](crate::Verdict::Unknown) if
    /// necessary. Unsupported operations are reported, never ignored.
    fn check(&self, run: &Run<'_>, settings: &Settings) -> Report;

    /// The obligations for which the report gives [evidence](Report::with). One without evidence is unmet. Duress
    /// derives the evidence for [`Obligation::Input`] from the verdict.
    fn obligations(&self) -> Vec<Obligation> {
        vec![Obligation::Input { checker: self.name().into() }]
    }

    /// The part of a run that [`check`](Self::check) reads.
    fn reads(&self) -> Reads {
        Reads::All
    }

    /// Whether the checker reads the [packed](Reads::Packed) run and needs none of the budget. On a long history, such
    /// a checker runs at the same time as the others.
    fn is_linear(&self) -> bool {
        false
    }

    /// Whether a violation is real even if the run's operations are missing, because they exceed the memory budget.
    fn finds_violations_without_operations(&self) -> bool {
        false
    }
}

impl<C: Checker + ?Sized> Checker for &C {
    fn name(&self) -> &'static str {
        (**self).name()
    }

    fn about(&self) -> &'static str {
        (**self).about()
    }

    fn supports(&self, initial: &Initial) -> bool {
        (**self).supports(initial)
    }

    fn options(&self) -> &'static [Opt] {
        (**self).options()
    }

    fn with(&self, options: &Opts) -> Option<Box<dyn Checker>> {
        (**self).with(options)
    }

    fn check(&self, run: &Run<'_>, settings: &Settings) -> Report {
        (**self).check(run, settings)
    }

    fn obligations(&self) -> Vec<Obligation> {
        (**self).obligations()
    }

    fn reads(&self) -> Reads {
        (**self).reads()
    }

    fn is_linear(&self) -> bool {
        (**self).is_linear()
    }

    fn finds_violations_without_operations(&self) -> bool {
        (**self).finds_violations_without_operations()
    }
}
