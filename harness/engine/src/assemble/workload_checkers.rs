//! Pairs checkers with the operations of their workloads.

use duress_checker_api::{Checker, Class, FilteredChecker, Initial, Report, Run, Settings};
use duress_core::history::{EventKind, Function};
use duress_core::plugin::{Opt, WorkloadScope};
use duress_scenario::Scenario;
use duress_standard_workloads::custom;
use duress_workload_api::GENERATOR_FAILED;

/// Restricts a checker to one of the scenario's workloads. With `None`, it sees all operations.
pub(super) fn restrict(checker: Box<dyn Checker>, workload: Option<&str>, scenario: &Scenario) -> Box<dyn Checker> {
    match workload.filter(|_| scenario.workload.is_combined()) {
        Some(name) => Box::new(ScopedChecker { checker, workload: name.into(), scopes: scenario.workload.scopes() }),
        None => checker,
    }
}

/// Hides user-defined operations from split-brain detection. It takes unknown operations for writes, but a deposed
/// leader may legitimately serve one that only reads.
pub(super) fn hide_custom_operations(checker: Box<dyn Checker>, scenario: &Scenario) -> Box<dyn Checker> {
    let parts = scenario.workload.parts();
    if checker.name() != "split-brain" || parts.iter().all(|part| part.kind() != custom::NAME) {
        return checker;
    }
    // Probes and manual operations use these two.
    let mut functions = vec!["write", "cas"];
    for part in parts {
        let is_known =
            |name: &&str| part.kind() != custom::NAME || !matches!(Function::named(name), Function::Other(_));
        functions.extend(part.plugin.functions(&part.options).into_iter().filter(is_known));
    }
    Box::new(FilteredChecker { judge: checker, functions })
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

    fn heeds(&self, initial: &Initial) -> bool {
        self.checker.heeds(initial)
    }

    fn options(&self) -> &'static [Opt] {
        self.checker.options()
    }

    fn judge(&self, run: &Run<'_>, settings: &Settings) -> Report {
        let (own, indices) = run.filter(|operation| {
            let scope = WorkloadScope::find(&self.scopes, &operation.op);
            !operation.op.is_probe() && scope.is_some_and(|scope| scope.workload == self.workload)
        });
        // The run's minimum of successful operations may be met by the other workloads alone.
        if own.confirmed().next().is_none() {
            let summary = format!("Nothing to check: no operation of the {} workload succeeded.", self.workload);
            return Report::unknown(self.name(), Class::Inconclusive, summary);
        }
        let mut report = self.checker.judge(&own, settings);
        report.renumber(&indices);
        report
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

    fn judge(&self, run: &Run<'_>, _settings: &Settings) -> Report {
        let summary = "The custom workload has no checker; list a program or a model under `checkers`.";
        let mut report = Report::unknown(self.name(), Class::Inconclusive, summary);
        report.cover_operations(run.operations.iter().filter(|operation| !operation.op.is_probe()).count());
        report
    }
}

/// An unknown report if the generator failed, so that the workload did not run as requested.
pub(crate) fn generator_failure(run: &Run<'_>) -> Option<Report> {
    let failure = run.events.iter().find_map(|event| match &event.kind {
        EventKind::Fact(fact) if fact.what == GENERATOR_FAILED => fact.value.as_text(),
        _ => None,
    })?;
    let mut lines = failure.lines().map(str::to_owned);
    let mut report = Report::unknown("generator", Class::Inconclusive, lines.next().unwrap_or_default());
    report.explanation.extend(lines);
    report.cover("generators finished", 0, 1);
    Some(report)
}
