//! From a scenario to something that can be run and judged.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use duress_adapter::Image;
use duress_checkers::node_ends::NodeEnds;
use duress_checkers::service_level::ServiceLevel;
use duress_checkers::{Judge, Part, Run};
use duress_core::history::{Op, Operation};
use duress_core::seed::Seed;
use duress_deploy_api::{self as backend, Places};
use duress_hunt::Case;
use duress_run::{Plan, SelfTest, Target};
use duress_scenario::{Limits, Scenario};
use duress_target_api::client::Policy;
use duress_workloads::{Chosen, Generator, Size};

use crate::exit::Failure;
use crate::machines::Machines;
use crate::plugs;
use crate::programs::Programs;

/// Whether a scenario can be simulated; somebody else's programs can't.
pub(crate) fn can_be_simulated(scenario: &Scenario) -> Result<(), Failure> {
    if plugs::of(scenario)?.machines().is_some() {
        return Ok(());
    }
    Err(Failure::Usage(format!(
        "the nodes of an {} target are real programs, which the simulator can't run; use `duress run`, and other seeds \
         (--seed) for other faults",
        scenario.target.kind()
    )))
}

/// Everything that a run needs.
pub(crate) struct Assembled {
    pub(crate) plan: Plan,
    pub(crate) target: Arc<dyn Target>,
    pub(crate) generator: Box<dyn Generator>,
}

/// How a client goes about its calls.
pub(crate) fn policy(scenario: &Scenario) -> Policy {
    Policy {
        timeout: scenario.target.attempt_timeout().max(Duration::from_secs(2)),
        attempt_timeout: scenario.target.attempt_timeout(),
        max_attempts: 100,
        backoff: Duration::from_millis(20),
        exactly_once: scenario.target.facts().exactly_once,
        roam: true,
    }
}

/// Where a scenario's nodes are wanted, with the images that they can't do without.
pub(crate) fn places(scenario: &Scenario) -> Result<Places, Failure> {
    let mut places = scenario.hosts.clone();
    if let Some(programs) = plugs::of(scenario)?.programs() {
        let images = programs.images(scenario.target.options()).map_err(Failure::Usage)?.into_iter();
        places.images = images
            .map(|Image { node, image, build, names }| backend::Image { host: node, image, build, names })
            .collect();
    }
    Ok(places)
}

pub(crate) fn assemble(scenario: &Scenario, directory: &Path) -> Result<Assembled, Failure> {
    let seed = Seed(scenario.seed.ok_or_else(|| Failure::Usage("the stored scenario has no seed".into()))?);
    let policy = policy(scenario);
    // What both worlds are asked for is worked out in one place.
    let mut course = Case::of(scenario).plan(policy.timeout).course;
    if scenario.workload.ops().is_none() {
        course.min_time = course.time;
    }
    let plan = Plan {
        course,
        self_test: self_test(scenario)?,
        directory: directory.to_path_buf(),
        ready: scenario.target.facts().ready,
        settle: scenario.target.facts().settle,
        sabotage: sabotage(),
        onlooker: None,
        hand: None,
        capture: None,
        places: places(scenario)?,
    };
    let generator = generator(scenario, seed);
    let target: Arc<dyn Target> = match plugs::of(scenario)?.programs() {
        Some(programs) => Arc::new(Programs::new(scenario, programs)),
        None => Arc::new(Machines::new(scenario, seed.derive("target"), policy)?),
    };
    Ok(Assembled { plan, target, generator })
}

/// How the client of a user's own system is tested before the workload; `None` if it is not.
fn self_test(scenario: &Scenario) -> Result<Option<SelfTest>, Failure> {
    let options = scenario.target.options();
    let wanted = plugs::of(scenario)?.programs().is_some_and(|programs| programs.tests_client(options));
    let Chosen { workload, options } = workload(scenario);
    let functions = workload.functions(&options);
    let (writes, cas) = (functions.contains(&"write"), functions.contains(&"cas"));
    let facts = scenario.target.facts();
    let applies = wanted && workload.name() == "register" && (writes || cas) && facts.serves("write");
    Ok(applies.then_some(SelfTest { cas, any_key: facts.probe == "write" }))
}

/// The workload with what it is judged by.
fn workload(scenario: &Scenario) -> Chosen {
    // Scenarios are read with the plugs of this binary, and no others.
    let workload = plugs::workload(scenario.workload.kind()).expect("a workload of this binary");
    Chosen { workload, options: scenario.workload.options.clone() }
}

/// The scenario's operations, every choice drawn from the run's seed.
pub(crate) fn generator(scenario: &Scenario, seed: Seed) -> Box<dyn Generator> {
    let size = Size {
        nodes: scenario.target.facts().asked().into(),
        concurrency: scenario.workload.concurrency().into(),
        time: scenario.time,
    };
    workload(scenario).generator(&size, seed)
}

/// Kinds of faults, with commas between them, that a run is to claim without carrying them out. Our
/// own tests set this, to see that the evidence finds it out.
fn sabotage() -> Vec<smol_str::SmolStr> {
    let kinds = std::env::var("DURESS_TEST_SABOTAGE").unwrap_or_default();
    kinds.split(',').filter(|kind| !kind.is_empty()).map(Into::into).collect()
}

/// The workloads whose operations can be asked for by hand.
const BY_HAND: [&str; 2] = ["register", "lock"];

/// What a kept cluster may be asked for, with the names of the operations: its workload, and beside it registers and
/// locks. Operations are given to judges by their names, so no name is in two parts: a set's `read` is no register's.
fn parts(scenario: &Scenario) -> Vec<(Chosen, Vec<&'static str>)> {
    let functions = |one: &Chosen| {
        let mut functions = one.workload.functions(&one.options);
        functions.extend(one.workload.holds().then_some("access"));
        functions
    };
    let own = workload(scenario);
    let mut taken = functions(&own);
    let mut others = Vec::new();
    for usual in BY_HAND.into_iter().filter_map(plugs::workload).map(|workload| Chosen::new(workload, &[])) {
        let names = functions(&usual);
        if usual.workload.name() == own.workload.name() {
            // What its mix leaves out can be asked for all the same.
            taken.extend(names);
        } else if !names.iter().any(|name| taken.contains(name)) {
            others.push((usual, names));
        }
    }
    std::iter::once((own, taken)).chain(others).collect()
}

/// Whether a kept cluster can be asked for this by hand; if it doesn't serve it, or the answer could not be judged, why not.
pub(crate) fn can_be_asked(scenario: &Scenario, op: &Op) -> Result<(), String> {
    let (function, facts) = (op.f.name(), scenario.target.facts());
    if !facts.open && !facts.serves(function) {
        return Err(format!(
            "{} does not serve `{function}`, only: {}",
            scenario.target.kind(),
            facts.functions.join(", ")
        ));
    }
    let takes =
        |(one, names): &(Chosen, Vec<&str>)| BY_HAND.contains(&one.workload.name()) && names.contains(&function);
    if op.is_probe() || parts(scenario).iter().any(takes) {
        return Ok(());
    }
    Err(format!(
        "this cluster is up for the workload {}, whose operations can't be told from a register's when they are judged; \
         `load start` has it carried out, and `up --workload register` starts a cluster for registers",
        scenario.workload.kind()
    ))
}

/// What is judged of a cluster that was asked for this and that by hand: each of its [`parts`] that was asked for, by its
/// own judges.
fn by_hand(scenario: &Scenario, run: &Run<'_>) -> Vec<Box<dyn Judge>> {
    let mut judges: Vec<Box<dyn Judge>> = Vec::new();
    for (one, functions) in parts(scenario) {
        let asked = |operation: &Operation| functions.contains(&operation.op.f.name()) && !operation.op.is_probe();
        if run.operations.iter().any(asked) {
            let of_these = one.judges_of(scenario.target.facts()).into_iter();
            judges
                .extend(of_these.map(|judge| Box::new(Part { judge, functions: functions.clone() }) as Box<dyn Judge>));
        }
    }
    judges
}

/// What a run of this scenario is judged by; `hand` is the run of a cluster that was kept.
pub(crate) fn checkers(scenario: &Scenario, hand: Option<&Run<'_>>) -> Vec<Box<dyn Judge>> {
    let own = match &scenario.checkers {
        None => match hand {
            Some(run) => by_hand(scenario, run),
            None => workload(scenario).judges_of(scenario.target.facts()),
        },
        // Scenarios are read with the judges of this binary, and no others.
        Some(chosen) => {
            chosen.iter().map(|one| plugs::chosen(one.name(), &one.options).expect("a judge of this program")).collect()
        }
    };
    let mut checkers = duress_checkers::of_a_run(own, scenario.target.leads(), scenario.limits.min_ok);
    let Limits { min_available, max_latency, max_messages, .. } = scenario.limits;
    if min_available.is_some() || max_latency.is_some() || max_messages.is_some() {
        checkers.push(Box::new(ServiceLevel { min_available, max_latency, max_messages }));
    }
    if scenario.target.kind() == "maelstrom" {
        checkers.extend(duress_checkers::maelstrom::checkers(scenario.target.options()));
    }
    if plugs::of(scenario).is_ok_and(|kit| kit.programs().is_some()) {
        checkers.push(Box::new(NodeEnds));
    }
    checkers
}
