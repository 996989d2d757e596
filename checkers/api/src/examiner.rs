//! Applies a scenario's checkers and obligations to its runs.

use crate::budget::{Budget, Deadline};
use crate::checker::{Checker, Settings};
use crate::completion::Completion;
use crate::decision::{Decision, decide};
use crate::obligation::Obligation;
use crate::read_back::ReadBack;
use crate::report::Results;
use crate::run::{Run, RunView};
use crate::runner::examine_view;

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

    /// Runs the checkers in order under one shared time budget, and [decides](decide) the run.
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
    let deadline = Deadline::after(settings.budget.time);
    let mut settings = settings.clone();
    let examinations = checkers.map(|checker| {
        settings.budget = Budget { time: deadline.remaining(), ..settings.budget };
        examine_view(checker, run, &settings)
    });
    decide(obligations, examinations.collect())
}
