//! Applies a scenario's checkers and obligations to its runs.

use crate::budget::{Budget, Deadline, Limit};
use crate::checker::{Checker, Settings};
use crate::completion::Completion;
use crate::decision::{Decision, decide};
use crate::evidence::Examination;
use crate::obligation::Obligation;
use crate::read_back::ReadBack;
use crate::report::{Class, Results};
use crate::run::{Run, RunView};
use crate::runner::{examine_events, examine_view};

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
    pub fn decide(&self, run: &Run<'_>, settings: &Settings) -> Decision {
        self.decide_view(&run.into(), settings)
    }

    /// Like [`decide`](Self::decide).
    pub fn decide_view(&self, run: &RunView<'_>, settings: &Settings) -> Decision {
        decide_with(self.checkers.iter().map(Box::as_ref), &self.obligations, run, settings)
    }
}

/// The results that an [`Examiner`] with these checkers gives.
pub fn check_all(run: &Run<'_>, checkers: &[Box<dyn Checker>], settings: &Settings) -> Results {
    let checkers = checkers.iter().map(Box::as_ref).chain(ALWAYS);
    let obligations: Vec<Obligation> = checkers.clone().flat_map(Checker::obligations).collect();
    decide_with(checkers, &obligations, &run.into(), settings).results
}

fn decide_with<'c>(
    checkers: impl Iterator<Item = &'c (dyn Checker + 'static)>,
    obligations: &[Obligation],
    run: &RunView<'_>,
    settings: &Settings,
) -> Decision {
    if run.lacks_operations() {
        let run = run.without_operations();
        let examinations = checkers.filter_map(|checker| examine_events(checker, &run, settings));
        return decide(&[], [over_budget(&settings.budget)].into_iter().chain(examinations).collect());
    }
    let deadline = Deadline::after(settings.budget.time);
    let examine = |checker: &'c (dyn Checker + 'static)| {
        let budget = Budget { time: deadline.remaining(), ..settings.budget };
        examine_view(checker, run, &Settings { budget, ..settings.clone() })
    };
    if run.operation_count() <= MAX_SERIAL_OPERATIONS {
        return decide(obligations, checkers.map(examine).collect());
    }
    // The other checkers keep their order, because each may use all of the memory and the rest of the time.
    let mut slots: Vec<_> = checkers.map(|checker| (checker, None)).collect();
    let (linear, others): (Vec<_>, Vec<_>) = slots.iter_mut().partition(|(checker, _)| checker.is_linear());
    let fill =
        |(checker, slot): &mut (&'c (dyn Checker + 'static), Option<Examination>)| *slot = Some(examine(*checker));
    rayon::in_place_scope(|scope| {
        linear.into_iter().for_each(|slot| scope.spawn(|_| fill(slot)));
        others.into_iter().for_each(fill);
    });
    decide(obligations, slots.into_iter().filter_map(|(_, examination)| examination).collect())
}

/// The report on a stored history whose operations exceed the memory budget.
#[doc(hidden)]
pub fn over_budget(budget: &Budget) -> Examination {
    let mebibytes = budget.history_bytes() >> 20;
    let summary = format!(
        "The history is stored, but its operations were not checked: they need more than the memory budget of \
         {mebibytes} MiB."
    );
    let mut examination = Examination::unknown("history", Class::Inconclusive, summary);
    examination.give_up(Limit::Memory);
    examination
}
