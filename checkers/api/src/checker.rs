//! The checker trait and its settings.

use duress_core::plugin::{Opt, Opts};

use crate::budget::{Budget, Limit};
use crate::evidence::{Evidence, Examination};
use crate::initial::Initial;
use crate::isolation::Levels;
use crate::obligation::Obligation;
use crate::report::{Class, Report};
use crate::run::{Run, RunView};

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
    /// The same without the harness's probes, as in [`examine_workload`](crate::examine_workload).
    Workload,
    /// The same without any operation.
    OtherEvents,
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

    /// The part of a run that [`examine`](Self::examine) reads.
    fn reads(&self) -> Reads {
        Reads::All
    }

    /// Like [`examine`](Self::examine). Override it to check a long history without expanding it.
    fn examine_view(&self, run: &RunView<'_>, settings: &Settings) -> Examination {
        examine_expanded(&self, run, settings)
    }

    /// Whether [`examine_view`](Self::examine_view) expands nothing and needs none of the budget. On a long history,
    /// such a checker runs at the same time as the others.
    fn is_linear(&self) -> bool {
        false
    }

    /// Examines a run whose operations are unavailable because they exceed the memory budget. `None` if the other
    /// events decide nothing.
    fn examine_events(&self, run: &Run<'_>, settings: &Settings) -> Option<Examination> {
        (self.reads() == Reads::OtherEvents).then(|| self.examine(run, settings))
    }
}

/// Gives a checker the part of a run that it reads, if that fits in the memory budget.
#[doc(hidden)]
pub fn examine_expanded(checker: &dyn Checker, run: &RunView<'_>, settings: &Settings) -> Examination {
    let part = match checker.reads() {
        Reads::OtherEvents => return checker.examine(&run.without_operations(), settings),
        Reads::Workload if !run.foreign => Some(run.filter(|one| !one.op.is_probe())),
        _ => None,
    };
    let (run, with_events) = (part.as_ref().map_or(run, |(part, _)| part), checker.reads() == Reads::All);
    match run.with_run(with_events, settings.budget.history_bytes(), |run| checker.examine(run, settings)) {
        Ok(mut examination) => {
            part.inspect(|(_, indices)| examination.renumber(indices));
            examination
        }
        Err(bytes) => {
            let summary = format!(
                "The history needs about {} MiB for this checker, which exceeds the memory budget.",
                bytes >> 20
            );
            let mut examination = Examination::unknown(checker.name(), Class::Inconclusive, summary);
            examination.give_up(Limit::Memory);
            // The remedy is a larger budget, and not more input.
            let inputs = checker.obligations().into_iter().filter(|one| matches!(one, Obligation::Input { .. }));
            inputs.map(|one| Evidence::new(one, None)).fold(examination, Examination::with)
        }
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
        self.examine_view(&run.into(), settings)
    }

    fn examine_view(&self, run: &RunView<'_>, settings: &Settings) -> Examination {
        let (part, indices) = run.filter(|operation| self.functions.contains(&operation.op.f.name()));
        let mut examination = self.judge.examine_view(&part, settings);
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

    fn reads(&self) -> Reads {
        (**self).reads()
    }

    fn examine_view(&self, run: &RunView<'_>, settings: &Settings) -> Examination {
        (**self).examine_view(run, settings)
    }

    fn is_linear(&self) -> bool {
        (**self).is_linear()
    }

    fn examine_events(&self, run: &Run<'_>, settings: &Settings) -> Option<Examination> {
        (**self).examine_events(run, settings)
    }
}
