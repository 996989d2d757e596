//! Applies a scenario's checkers and obligations to its runs.

use crate::budget::{Budget, Deadline, Limit};
use crate::checker::{Checker, Reads, Settings};
use crate::completion::Completion;
use crate::decision::{Decision, decide};
use crate::obligation::Obligation;
use crate::read_back::ReadBack;
use crate::report::{Report, Results};
use crate::run::{Run, RunView};
use crate::runner::run_checker;
use crate::verdict::{Class, Verdict};

/// Up to this many operations, the checkers run on the caller's thread. The jobs of a hunt keep all cores busy anyway.
const MAX_SERIAL_OPERATIONS: usize = 50_000;

/// The checkers that every run gets, whatever its scenario.
const ALWAYS: [&dyn Checker; 2] = [&ReadBack, &Completion];

/// The checkers and the obligations of a scenario. One examiner can decide any number of runs.
pub struct Examiner {
    checkers: Vec<Box<dyn Checker>>,
    obligations: Vec<Obligation>,
}

impl Examiner {
    /// Requires the obligations of `checkers`, that written keys are read back, and that the run is complete.
    pub fn new(checkers: Vec<Box<dyn Checker>>) -> Examiner {
        let empty = Examiner { checkers: Vec::new(), obligations: Vec::new() };
        let always = ALWAYS.map(|checker| Box::new(checker) as Box<dyn Checker>);
        checkers.into_iter().chain(always).fold(empty, Examiner::with)
    }

    /// Adds a checker and its obligations.
    pub fn with(mut self, checker: Box<dyn Checker>) -> Examiner {
        for obligation in checker.obligations() {
            if !self.obligations.contains(&obligation) {
                self.obligations.push(obligation);
            }
        }
        self.checkers.push(checker);
        self
    }

    /// The names of the checkers.
    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        self.checkers.iter().map(|checker| checker.name())
    }

    /// The obligations that a run must meet.
    pub fn obligations(&self) -> &[Obligation] {
        &self.obligations
    }

    /// Runs the checkers under one shared time budget, and [decides](decide) the run. Reports are in their order.
    pub fn decide<'a>(&self, run: impl Into<RunView<'a>>, settings: &Settings) -> Decision {
        let checkers: Vec<&dyn Checker> = self.checkers.iter().map(Box::as_ref).collect();
        decide_with(&checkers, &self.obligations, &run.into(), settings)
    }
}

/// The results that an [`Examiner`] with these checkers gives.
pub fn check_all(run: &Run<'_>, checkers: &[Box<dyn Checker>], settings: &Settings) -> Results {
    let checkers: Vec<&dyn Checker> = checkers.iter().map(Box::as_ref).chain(ALWAYS).collect();
    let obligations: Vec<Obligation> = checkers.iter().flat_map(|checker| checker.obligations()).collect();
    decide_with(&checkers, &obligations, &run.into(), settings).results
}

fn decide_with(
    checkers: &[&dyn Checker],
    obligations: &[Obligation],
    run: &RunView<'_>,
    settings: &Settings,
) -> Decision {
    if run.lacks_operations() {
        let run = run.without_operations();
        let reports = checkers.iter().filter_map(|checker| check_events(*checker, &run, settings));
        return decide(&[], [over_budget(&settings.budget)].into_iter().chain(reports).collect());
    }
    let deadline = Deadline::after(settings.budget.time);
    let check = |checker: &dyn Checker| {
        let budget = Budget { time: deadline.remaining(), ..settings.budget };
        run_checker(checker, run, &Settings { budget, ..settings.clone() })
    };
    if run.operation_count() <= MAX_SERIAL_OPERATIONS {
        return decide(obligations, checkers.iter().map(|checker| check(*checker)).collect());
    }
    // The other checkers keep their order, because each may use all of the memory and the rest of the time.
    let mut slots: Vec<_> = checkers.iter().map(|checker| (*checker, None)).collect();
    let (linear, others): (Vec<_>, Vec<_>) = slots.iter_mut().partition(|(checker, _)| checker.is_linear());
    let fill = |(checker, slot): &mut (&dyn Checker, Option<Report>)| *slot = Some(check(*checker));
    rayon::in_place_scope(|scope| {
        linear.into_iter().for_each(|slot| scope.spawn(|_| fill(slot)));
        others.into_iter().for_each(fill);
    });
    decide(obligations, slots.into_iter().filter_map(|(_, report)| report).collect())
}

/// The report on a run whose operations are missing. `None` if the other events decide nothing for this checker.
fn check_events(checker: &dyn Checker, run: &Run<'_>, settings: &Settings) -> Option<Report> {
    if checker.reads() == Reads::OtherEvents {
        return Some(run_checker(checker, run, settings));
    }
    if !checker.finds_violations_without_operations() {
        return None;
    }
    let mut report = run_checker(checker, run, settings);
    // These would count no operations.
    report.metrics.clear();
    report.coverage.clear();
    (report.verdict == Verdict::Invalid).then_some(report)
}

/// The report on a stored history whose operations exceed the memory budget.
#[doc(hidden)]
pub fn over_budget(budget: &Budget) -> Report {
    let mebibytes = budget.history_bytes() >> 20;
    let summary = format!(
        "The history is stored, but its operations were not checked: they need more than the memory budget of \
         {mebibytes} MiB."
    );
    let mut examination = Report::unknown("history", Class::Inconclusive, summary);
    examination.give_up(Limit::Memory);
    examination
}
