//! The checker trait and its settings.

use duress_core::plugin::{Opt, Opts};

use crate::budget::Budget;
use crate::evidence::Examination;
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

/// Computes a verdict for a live, stored or imported history.
pub trait Checker: Send + Sync {
    /// A short, stable name that selects the checker.
    fn name(&self) -> &'static str;

    /// A one-line description of the supported operations and the property checked.
    fn about(&self) -> &'static str;

    /// Whether the checker supports this initial state. If not, reported violations may be spurious.
    fn heeds(&self, initial: &Initial) -> bool {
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
    fn judge(&self, run: &Run<'_>, settings: &Settings) -> Report;

    /// The obligations for which [`examine`](Self::examine) gives evidence. One without evidence is unmet.
    fn obligations(&self) -> Vec<Obligation> {
        vec![Obligation::Input { checker: self.name().into() }]
    }

    /// The report of [`judge`](Self::judge) with typed findings. Override it together with
    /// [`obligations`](Self::obligations).
    fn examine(&self, run: &Run<'_>, settings: &Settings) -> Examination {
        Examination::from_report(self.name(), self.judge(run, settings))
    }
}

/// Restricts a checker to the named operations of a mixed history.
pub struct FilteredChecker {
    /// The wrapped checker.
    pub judge: Box<dyn Checker>,
    /// The names of the operations to check.
    pub functions: Vec<&'static str>,
}

impl Checker for FilteredChecker {
    fn name(&self) -> &'static str {
        self.judge.name()
    }

    fn about(&self) -> &'static str {
        self.judge.about()
    }

    fn heeds(&self, initial: &Initial) -> bool {
        self.judge.heeds(initial)
    }

    fn obligations(&self) -> Vec<Obligation> {
        self.judge.obligations()
    }

    fn judge(&self, run: &Run<'_>, settings: &Settings) -> Report {
        self.examine(run, settings).into_report()
    }

    fn examine(&self, run: &Run<'_>, settings: &Settings) -> Examination {
        let (part, indices) = run.filter(|operation| self.functions.contains(&operation.op.f.name()));
        let mut examination = self.judge.examine(&part, settings);
        examination.renumber(&indices);
        examination
    }
}

impl<J: Checker + ?Sized> Checker for &J {
    fn name(&self) -> &'static str {
        (**self).name()
    }

    fn about(&self) -> &'static str {
        (**self).about()
    }

    fn heeds(&self, initial: &Initial) -> bool {
        (**self).heeds(initial)
    }

    fn options(&self) -> &'static [Opt] {
        (**self).options()
    }

    fn with(&self, options: &Opts) -> Option<Box<dyn Checker>> {
        (**self).with(options)
    }

    fn judge(&self, run: &Run<'_>, settings: &Settings) -> Report {
        (**self).judge(run, settings)
    }

    fn obligations(&self) -> Vec<Obligation> {
        (**self).obligations()
    }

    fn examine(&self, run: &Run<'_>, settings: &Settings) -> Examination {
        (**self).examine(run, settings)
    }
}
