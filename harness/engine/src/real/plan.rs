//! Translates a scenario into the plan, target and generator of a real run.

use std::path::Path;
use std::sync::{Arc, Mutex};

use duress_core::seed::Seed;
use duress_deploy_api::Placement;
use duress_deploy_api::container::ContainerSpec;
use duress_hunt::Case;
use duress_real_run::{Redelivery, RoundCheck, RunPlan, Target};
use duress_scenario::Scenario;
use duress_standard_workloads::jobs;
use duress_workload_api::Generator;

use super::external_target::ExternalTarget;
use super::machine_target::MachineTarget;
use super::pool::lock;
use crate::assemble::{generator, policy};
use crate::check::has_violation;
use crate::{Engine, Failure, RunDir};

/// Everything that a run needs.
pub(super) struct RunInputs {
    pub(super) plan: RunPlan,
    pub(super) target: Arc<dyn Target>,
    pub(super) generator: Box<dyn Generator>,
}

/// The containers of a scenario's nodes.
pub(super) fn containers(engine: &Engine, scenario: &Scenario) -> Result<Vec<ContainerSpec>, Failure> {
    match engine.target_of(scenario)?.programs() {
        Some(programs) => programs.containers(scenario.target.options()).map_err(Failure::usage),
        None => Ok(Vec::new()),
    }
}

/// The placement of a scenario's nodes, with their containers.
pub(super) fn placement(engine: &Engine, scenario: &Scenario) -> Result<Placement, Failure> {
    Ok(Placement { containers: containers(engine, scenario)?, ..scenario.hosts.clone() })
}

pub(super) fn assemble(engine: &Engine, scenario: &Scenario, directory: &Path) -> Result<RunInputs, Failure> {
    let seed = Seed(scenario.seed.ok_or_else(|| Failure::Usage("the stored scenario has no seed".into()))?);
    let policy = policy(scenario);
    // Share the simulator's plan, so that both executors get the same parameters.
    let mut course = Case::from_scenario(scenario).plan(policy.timeout).config;
    if scenario.workload.ops().is_none() {
        course.min_time = course.time;
    }
    let options = scenario.target.options();
    let plan = RunPlan {
        config: course,
        rounds: scenario.rounds(),
        round_check: (scenario.rounds().count() > 1).then(|| round_check(engine, scenario, directory)),
        self_tests: super::self_tests::plan(engine, scenario)?,
        closing_tests: crate::assemble::self_tests::closing(engine, scenario),
        has_client: !scenario.workload.runs_single_test()
            && (!options.has("client") || options.group("client").is_some()),
        commands: super::commands::plan(scenario)?,
        directory: directory.to_path_buf(),
        ready_timeout: scenario.target.facts().ready,
        settle: scenario.target.facts().settle,
        redelivery: redelivery(scenario),
        expiry: crate::assemble::time_to_expiry(scenario),
        write_tracker: crate::assemble::write_tracker(scenario),
        sabotage: sabotage(),
        online_checker: None,
        control: None,
        capture: None,
        placement: placement(engine, scenario)?,
    };
    let generator = generator(engine, scenario, seed, Some(directory));
    let target: Arc<dyn Target> = match engine.target_of(scenario)?.programs() {
        Some(programs) => Arc::new(ExternalTarget::new(scenario, programs)),
        None => Arc::new(MachineTarget::new(engine, scenario, seed.derive("target"), policy)?),
    };
    Ok(RunInputs { plan, target, generator })
}

fn redelivery(scenario: &Scenario) -> Option<Redelivery> {
    let options = scenario.workload.parts().into_iter().find(|part| part.kind() == jobs::NAME)?.options;
    // An empty list of pending jobs shows that none will run again.
    let may_repeat = options.choice("guarantee") != "at-least-once" && !options.flag(jobs::PENDING);
    Some(if may_repeat { Redelivery::MayRepeat } else { Redelivery::Allowed })
}

/// Runs the scenario's checkers on a run that is in progress. Checker programs wait for its end.
fn round_check(engine: &Engine, scenario: &Scenario, directory: &Path) -> RoundCheck {
    let engine = engine.clone();
    let mut scenario = scenario.clone();
    let directory = directory.to_owned();
    scenario.checkers.iter_mut().for_each(|checkers| checkers.retain(|checker| !checker.is_program()));
    let searched = Mutex::default();
    Arc::new(move || {
        let directory = RunDir::open(&directory);
        directory.is_ok_and(|directory| has_violation(&engine, &directory, &scenario, &mut lock(&searched)))
    })
}

/// The fault kinds that are recorded but not injected. Tests use this to show that verification detects it.
fn sabotage() -> Vec<smol_str::SmolStr> {
    let kinds = std::env::var("DURESS_TEST_SABOTAGE").unwrap_or_default();
    kinds.split(',').filter(|kind| !kind.is_empty()).map(Into::into).collect()
}
