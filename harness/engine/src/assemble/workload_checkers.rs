//! Pairs checkers with the operations of their workloads.

use duress_catalog::CustomSplitBrain;
use duress_checker_api::Reads;
use duress_checker_api::evidence::Evidence;
use duress_checker_api::run_checker;
use duress_checker_api::{Checker, Class, Initial, Obligation, Report, Run, Settings};
use duress_core::plugin::{Opt, WorkloadScope};
use duress_scenario::Scenario;
use duress_standard_workloads::custom;

/// Restricts a checker to one of the scenario's workloads. With `None`, it sees all operations.
pub(super) fn restrict(checker: Box<dyn Checker>, workload: Option<&str>, scenario: &Scenario) -> Box<dyn Checker> {
    match workload.filter(|_| scenario.workload.is_combined()) {
        Some(name) => Box::new(ScopedChecker { checker, workload: name.into(), scopes: scenario.workload.scopes() }),
        None => checker,
    }
}

/// Tells split-brain detection which of the custom workload's operations are updates.
pub(super) fn declare_custom_operations(checker: Box<dyn Checker>, scenario: &Scenario) -> Box<dyn Checker> {
    let parts = scenario.workload.parts();
    match parts.iter().find(|part| part.kind() == custom::NAME).filter(|_| checker.name() == "split-brain") {
        Some(part) => Box::new(CustomSplitBrain { updates: custom::declared_updates(&part.options).collect() }),
        None => checker,
    }
}

struct ScopedChecker {
    checker: Box<dyn Checker>,
    workload: String,
    /// All of the run's workloads. Every operation is attributed to exactly one, so none escapes checking.
    scopes: Vec<WorkloadScope>,
}

impl Checker for ScopedChecker {
    fn name(&self) -> &'static str {
        self.checker.name()
    }

    fn about(&self) -> &'static str {
        self.checker.about()
    }

    fn supports(&self, initial: &Initial) -> bool {
        self.checker.supports(initial)
    }

    fn options(&self) -> &'static [Opt] {
        self.checker.options()
    }

    fn obligations(&self) -> Vec<Obligation> {
        self.checker.obligations()
    }

    fn reads(&self) -> Reads {
        Reads::Packed
    }

    fn check(&self, run: &Run<'_>, settings: &Settings) -> Report {
        let run = &run.view();
        let (own, indices) = run.filter(|operation| {
            let scope = WorkloadScope::find(&self.scopes, operation.op);
            !operation.op.is_probe() && scope.is_some_and(|scope| scope.workload == self.workload)
        });
        // The run's minimum of successful operations may be met by the other workloads alone.
        if own.confirmed().next().is_none() {
            let summary = format!("Nothing to check: no operation of the {} workload succeeded.", self.workload);
            let evidence = self.obligations().into_iter().map(|owed| Evidence::new(owed, Some(summary.clone())));
            return evidence.fold(Report::silent(self.name()), Report::with);
        }
        let mut examination = run_checker(&*self.checker, &own, settings);
        examination.renumber(&indices);
        examination
    }
}

/// Stands in for the checker that a custom workload lacks, so that its run is recorded but is never valid.
pub(super) struct Unchecked;

impl Checker for Unchecked {
    fn name(&self) -> &'static str {
        custom::NAME
    }

    fn about(&self) -> &'static str {
        "reports that the custom workload has no checker"
    }

    fn reads(&self) -> Reads {
        Reads::Packed
    }

    fn check(&self, run: &Run<'_>, _settings: &Settings) -> Report {
        let run = &run.view();
        let summary = "The custom workload has no checker; list a program or a model under `checkers`.";
        let mut report = Report::unknown(self.name(), Class::Inconclusive, summary);
        report.cover_operations(run.operations().filter(|operation| !operation.op.is_probe()).count());
        report
    }
}
