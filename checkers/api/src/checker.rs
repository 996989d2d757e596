//! The checker trait and its settings.

use duress_core::plugin::{Opt, Opts};

use crate::budget::Budget;
use crate::initial::Initial;
use crate::isolation::Levels;
use crate::report::Report;
use crate::run::Run;

/// How to judge.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// How much it may cost.
    pub budget: Budget,
    /// Whether every answer of a search must be confirmed by an independent verifier.
    pub certify: bool,
    /// How many permits a semaphore has, where that is known.
    pub permits: Option<u64>,
    /// How things are when the history begins.
    pub initial: Initial,
    /// Which isolation levels transactions must keep; none: the strongest there is.
    pub isolation: Levels,
}

impl From<Budget> for Settings {
    fn from(budget: Budget) -> Settings {
        Settings { budget, ..Settings::default() }
    }
}

/// From a history to a verdict, whether the history is live, stored or somebody else's.
pub trait Judge: Send + Sync {
    /// A short stable name, by which it is chosen.
    fn name(&self) -> &'static str;

    /// What it says in one line: the operations that it knows, and what must be true of them.
    fn about(&self) -> &'static str;

    /// Whether it can judge what begins so. If it can't, what it finds may be due to that.
    fn heeds(&self, initial: &Initial) -> bool {
        *initial == Initial::Usual
    }

    /// What a scenario can choose about it.
    fn options(&self) -> &'static [Opt] {
        &[]
    }

    /// The same judge with these of its options; `None` if it has none.
    fn with(&self, _options: &Opts) -> Option<Box<dyn Judge>> {
        None
    }

    /// Judges one history. Always answers, and within the budget: what can't be told within it is
    /// [`Verdict::Unknown`](crate::Verdict::Unknown). An operation that has no meaning for the judge
    /// is told, never passed over.
    fn judge(&self, run: &Run<'_>, settings: &Settings) -> Report;
}

/// A judge that is shown only the operations of some names, where others were asked for as well.
pub struct Part {
    /// The judge.
    pub judge: Box<dyn Judge>,
    /// The names of the operations that are its business.
    pub functions: Vec<&'static str>,
}

impl Judge for Part {
    fn name(&self) -> &'static str {
        self.judge.name()
    }

    fn about(&self) -> &'static str {
        self.judge.about()
    }

    fn heeds(&self, initial: &Initial) -> bool {
        self.judge.heeds(initial)
    }

    fn judge(&self, run: &Run<'_>, settings: &Settings) -> Report {
        let (part, numbers) = run.only(|operation| self.functions.contains(&operation.op.f.name()));
        let mut report = self.judge.judge(&part, settings);
        report.renumber(&numbers);
        report
    }
}

impl<J: Judge + ?Sized> Judge for &J {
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

    fn with(&self, options: &Opts) -> Option<Box<dyn Judge>> {
        (**self).with(options)
    }

    fn judge(&self, run: &Run<'_>, settings: &Settings) -> Report {
        (**self).judge(run, settings)
    }
}
