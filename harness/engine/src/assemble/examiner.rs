//! Derives the obligations of a scenario, with the checkers that measure them.

use duress_checker_api::{Checker, Examiner, Obligation, RunView};
use duress_core::history::OpRef;
use duress_core::plugin::{KeySpace, WorkloadScope, intern};
use duress_fault::{Kind, Leeway};
use duress_health::commands::TestCommands;
use duress_health::faults::{FaultsVerified, PlannedFaults};
use duress_health::final_checks::FinalChecks;
use duress_health::generator::GeneratorHealth;
use duress_health::project_tests::ProjectTests;
use duress_health::single_test::SingleTest;
use duress_health::updates::Updates;
use duress_scenario::{Faults, Scenario, StepAction};

use super::{checkers, configure};
use crate::Engine;
use crate::steps::{self, ScriptedSteps};

/// The part of a scenario that a run is held to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Scope {
    /// The whole scenario, for a run with any seed.
    AsWritten,
    /// Safety, and the obligations without which a run shows nothing. This suits runs whose faults, duration and sizes
    /// a hunt has changed, so that the scenario's limits, steps and fault plan do not describe them.
    Varied,
}

/// The examiner for the runs of a scenario. It reads only histories; [`check`](crate::check::check) adds the logs.
pub fn examiner(engine: &Engine, scenario: &Scenario, scope: Scope) -> Examiner {
    let mut checkers = checkers(engine, scenario, None);
    if let Some(tests) = project_tests(scenario) {
        checkers.insert(0, Box::new(tests));
    } else if scenario.workload.runs_single_test() {
        checkers.insert(0, Box::new(SingleTest));
    }
    for part in scenario.workload.parts().iter().filter(|part| part.runs_commands() && !part.runs_project_tests()) {
        let may_fail = part.options.words("may_fail").into();
        let recovery = scenario.limits.recovery;
        checkers.insert(0, Box::new(TestCommands { may_fail, recovery, requires_all: scope == Scope::AsWritten }));
    }
    let mut updates = updates(engine, scenario);
    match scope {
        Scope::AsWritten => {
            let faults = checkers.iter_mut().filter(|checker| checker.name() == FaultsVerified.name());
            faults.for_each(|checker| *checker = Box::new(planned_faults(scenario)));
            checkers.extend(ScriptedSteps::of(scenario).map(|steps| Box::new(steps) as _));
        }
        Scope::Varied => {
            checkers.retain(|checker| !checker.obligations().iter().all(depends_on_schedule));
            updates.iter_mut().for_each(|one| one.required.clear());
        }
    }
    complete(scenario, checkers, updates)
}

/// The checker of the workload `tests`, if the scenario has that for a Compose project.
pub(crate) fn project_tests(scenario: &Scenario) -> Option<ProjectTests> {
    if scenario.workload.runs_single_test() {
        return None;
    }
    let options = scenario.workload.parts().into_iter().find(|part| part.runs_project_tests())?.options;
    let runs_at_end = |service, command| {
        options.choice("when") != "trial"
            && (options.maybe_text(service).is_some() || !options.words(command).is_empty())
    };
    Some(ProjectTests {
        has_tests: runs_at_end("service", "command"),
        repeats_tests: options.choice("when") == "always",
        has_audit: runs_at_end("audit_service", "audit_command"),
    })
}

/// The examiner for the run of a long-running cluster. Its user chooses the operations and the faults, so it owes only
/// the updates that were attempted.
pub(crate) fn manual_examiner(engine: &Engine, scenario: &Scenario, run: &RunView<'_>) -> Examiner {
    let invoked = run.operations().map(|operation| operation.op);
    complete(scenario, checkers(engine, scenario, Some(run)), vec![updates_among(scenario, invoked)])
}

/// Adds the checkers that every scope has. A failed generator comes first, because it explains why the others have
/// nothing to check.
fn complete(scenario: &Scenario, mut checkers: Vec<Box<dyn Checker>>, updates: Vec<Updates>) -> Examiner {
    checkers.insert(0, Box::new(GeneratorHealth));
    checkers.extend(updates.into_iter().map(|one| Box::new(one) as _));
    let options = scenario.target.options();
    let declared = if options.has("final_checks") { options.groups("final_checks") } else { &[] };
    if !declared.is_empty() {
        checkers.push(Box::new(FinalChecks { names: declared.iter().map(|(name, _)| name.clone()).collect() }));
    }
    Examiner::new(checkers)
}

fn depends_on_schedule(obligation: &Obligation) -> bool {
    use Obligation::{FaultsExercised, FaultsVerified, Limit, MembersCovered};
    matches!(obligation, Limit { .. } | FaultsVerified | FaultsExercised | MembersCovered)
}

/// The operations that must succeed: those of each workload, or the scripted updates if the workload never runs.
fn updates(engine: &Engine, scenario: &Scenario) -> Vec<Updates> {
    if !steps::has_load(scenario) {
        let scripted = scenario.steps.iter().filter_map(|step| match &step.action {
            StepAction::Invoke { op, .. } => Some(op.into()),
            StepAction::Load(_) => None,
        });
        return vec![updates_among(scenario, scripted)];
    }
    let parts = scenario.workload.parts().into_iter().zip(scenario.workload.scopes());
    // Test commands have obligations of their own.
    let updates = parts.filter(|(part, _)| !part.runs_commands()).map(|(part, mut scope)| {
        // Keys only tell workloads apart. Steps may use any key.
        if !scenario.workload.is_combined() {
            scope.keys = KeySpace::Any;
        }
        let workload = configure(engine, &part).workload;
        Updates { scope, updates: workload.updates(&part.options), required: workload.functions(&part.options) }
    });
    updates.collect()
}

/// Requires one of the updates among `ops` to succeed, if there are any.
fn updates_among<'a>(scenario: &Scenario, ops: impl Iterator<Item = OpRef<'a>>) -> Updates {
    let mut updates: Vec<&'static str> = Vec::new();
    for op in ops.filter(|op| !op.is_probe() && duress_checker_api::stored_keys::written(*op).next().is_some()) {
        if !updates.contains(&op.name()) {
            updates.push(intern(op.name()));
        }
    }
    let functions = updates.iter().copied().map(Into::into).collect();
    let scope =
        WorkloadScope { workload: scenario.workload.kind().into(), functions, keys: KeySpace::Any, value_size: None };
    Updates { scope, updates, required: Vec::new() }
}

fn planned_faults(scenario: &Scenario) -> PlannedFaults {
    let required: Vec<Kind> = match &scenario.faults {
        Faults::None => Vec::new(),
        Faults::Planned(plan) => plan.drawable_kinds(),
        Faults::Scripted(faults) => {
            faults.iter().filter(|timed| timed.leeway == Leeway::None).map(|timed| timed.fault.kind()).collect()
        }
    };
    let mut minimum = std::collections::BTreeMap::new();
    required.into_iter().for_each(|kind| *minimum.entry(kind.name()).or_default() += 1);
    let owned = scenario.clone();
    PlannedFaults {
        minimum,
        // A project's tests claim only that it recovers, whatever ran during a fault.
        has_operations: !scenario.workload.is_idle() && !scenario.workload.runs_project_tests(),
        is_random: matches!(scenario.faults, Faults::Planned(_)),
        schedule: Box::new(move |seed| {
            owned.schedule(seed).faults().iter().map(|timed| timed.fault.kind().name()).collect()
        }),
    }
}
