//! Translates a scenario into the plan, target and generator of a real run.

use std::path::Path;
use std::sync::Arc;

use duress_adapter::Image;
use duress_core::seed::Seed;
use duress_deploy_api::{self as backend, Places};
use duress_hunt::Case;
use duress_run::{Plan, SelfTest, Target};
use duress_scenario::Scenario;
use duress_workload_api::{Chosen, Generator};

use super::external_target::Programs;
use super::machine_target::Machines;
use crate::assemble::{generator, policy, workload};
use crate::{Engine, Failure};

/// Everything that a run needs.
pub(super) struct Assembled {
    pub(super) plan: Plan,
    pub(super) target: Arc<dyn Target>,
    pub(super) generator: Box<dyn Generator>,
}

/// The placement of a scenario's nodes, with their required images.
pub(super) fn places(engine: &Engine, scenario: &Scenario) -> Result<Places, Failure> {
    let mut places = scenario.hosts.clone();
    if let Some(programs) = engine.target_of(scenario)?.programs() {
        let images = programs.images(scenario.target.options()).map_err(Failure::Usage)?.into_iter();
        places.images = images
            .map(|Image { node, image, build, names }| backend::Image { host: node, image, build, names })
            .collect();
    }
    Ok(places)
}

pub(super) fn assemble(engine: &Engine, scenario: &Scenario, directory: &Path) -> Result<Assembled, Failure> {
    let seed = Seed(scenario.seed.ok_or_else(|| Failure::Usage("the stored scenario has no seed".into()))?);
    let policy = policy(scenario);
    // Share the simulator's plan, so that both executors get the same parameters.
    let mut course = Case::of(scenario).plan(policy.timeout).course;
    if scenario.workload.ops().is_none() {
        course.min_time = course.time;
    }
    let plan = Plan {
        course,
        self_test: self_test(engine, scenario)?,
        directory: directory.to_path_buf(),
        ready: scenario.target.facts().ready,
        settle: scenario.target.facts().settle,
        sabotage: sabotage(),
        onlooker: None,
        hand: None,
        capture: None,
        places: places(engine, scenario)?,
    };
    let generator = generator(engine, scenario, seed);
    let target: Arc<dyn Target> = match engine.target_of(scenario)?.programs() {
        Some(programs) => Arc::new(Programs::new(scenario, programs)),
        None => Arc::new(Machines::new(engine, scenario, seed.derive("target"), policy)?),
    };
    Ok(Assembled { plan, target, generator })
}

/// How the client of a user's own system is tested before the workload; `None` if it is not.
fn self_test(engine: &Engine, scenario: &Scenario) -> Result<Option<SelfTest>, Failure> {
    let options = scenario.target.options();
    let wanted = engine.target_of(scenario)?.programs().is_some_and(|programs| programs.tests_client(options));
    let Chosen { workload, options } = workload(engine, scenario);
    let functions = workload.functions(&options);
    let (writes, cas) = (functions.contains(&"write"), functions.contains(&"cas"));
    let facts = scenario.target.facts();
    let applies = wanted && workload.name() == "register" && (writes || cas) && facts.serves("write");
    Ok(applies.then_some(SelfTest { cas, any_key: facts.probe == "write" }))
}

/// The fault kinds that are recorded but not injected. Tests use this to show that verification detects it.
fn sabotage() -> Vec<smol_str::SmolStr> {
    let kinds = std::env::var("DURESS_TEST_SABOTAGE").unwrap_or_default();
    kinds.split(',').filter(|kind| !kind.is_empty()).map(Into::into).collect()
}
