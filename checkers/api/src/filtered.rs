//! A checker for one part of a mixed history.

use crate::checker::{Checker, Reads, Settings};
use crate::initial::Initial;
use crate::obligation::Obligation;
use crate::report::Report;
use crate::run::Run;
use crate::runner::run_checker;

/// Restricts a checker to the named operations of a mixed history.
pub struct FilteredChecker {
    /// The wrapped checker.
    pub checker: Box<dyn Checker>,
    /// The names of the operations to check.
    pub functions: Vec<&'static str>,
}

impl Checker for FilteredChecker {
    fn name(&self) -> &'static str {
        self.checker.name()
    }

    fn about(&self) -> &'static str {
        self.checker.about()
    }

    fn supports(&self, initial: &Initial) -> bool {
        self.checker.supports(initial)
    }

    fn obligations(&self) -> Vec<Obligation> {
        self.checker.obligations()
    }

    fn reads(&self) -> Reads {
        Reads::Packed
    }

    fn check(&self, run: &Run<'_>, settings: &Settings) -> Report {
        let (part, indices) = run.view().filter(|operation| self.functions.contains(&operation.op.f.name()));
        let mut report = run_checker(&*self.checker, &part, settings);
        report.renumber(&indices);
        report
    }
}
