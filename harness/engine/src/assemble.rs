//! Chooses the generator, client policy and checkers of a scenario. Simulated and real runs share these.

mod durability;
mod examiner;
mod program_checker;
mod program_generator;
pub(crate) mod self_tests;
mod tracker;
mod user_program;
mod workload_checkers;

use std::path::Path;
use std::time::Duration;

use duress_adapter::TargetAdapter;
use duress_checker_api::{Checker, FilteredChecker, RunView};
use duress_core::history::{Function, Op, OperationRef};
use duress_core::seed::Seed;
use duress_fault::Kind;
use duress_health::crashes::UnexpectedExits;
use duress_health::service_level::ServiceLevel;
use duress_logs::assertions::Writer;
use duress_scenario::{CheckerConfig, Limits, Scenario, Workload};
use duress_standard_workloads::custom;
use duress_target_api::client::RetryPolicy;
use duress_workload_api::{CombinedGenerator, ConfiguredWorkload, Generator, WorkloadSize};

#[cfg(feature = "run")]
pub(crate) use self::durability::time_to_expiry;
pub(crate) use self::durability::write_tracker;
pub(crate) use self::examiner::manual_examiner;
#[cfg(feature = "run")]
pub(crate) use self::examiner::project_tests;
pub use self::examiner::{Scope, examiner};
pub use self::program_checker::ProgramChecker;
use self::program_generator::ProgramGenerator;
use self::user_program::UserCommand;
use self::workload_checkers::{Unchecked, declare_custom_operations, restrict};
use crate::steps::{self, StepGenerator};
use crate::{Engine, Failure};

/// The time limit of a generator that also runs between rounds, for an unknown time. The end of the last round stops it.
const TIME_OF_ROUNDS: Duration = Duration::from_hours(365 * 24);

/// Permits the scenario's checker programs to run. Call this only for a scenario that the user has asked to run or has
/// declared trusted: stored runs, repro files and bundles may come from anyone.
pub fn allow_programs(scenario: &mut Scenario) {
    scenario.checkers.iter_mut().flatten().for_each(|checker| checker.may_run = true);
}

/// Refuses a scenario that cannot be simulated, such as one with external programs.
pub fn require_simulatable(engine: &Engine, scenario: &Scenario) -> Result<(), Failure> {
    if engine.target_of(scenario)?.machines().is_some() {
        require_plugins(engine, scenario)?;
        if scenario.rounds().count() > 1 {
            return Err(Failure::Usage("simulated state machines have one round; remove `limits.round`".into()));
        }
        if let Some(refusal) = duress_hunt::unsupported_fault(scenario, &[]) {
            return Err(Failure::Usage(refusal));
        }
        return require_supported(engine, scenario, &scenario.fault_kinds());
    }
    Err(Failure::Usage(format!(
        "the {} target runs real programs, and this operation needs state machines; use `duress run` or `duress hunt`",
        scenario.target.kind()
    )))
}

/// Refuses a scenario that was parsed by another engine and names a workload or checker that this one lacks.
fn require_plugins(engine: &Engine, scenario: &Scenario) -> Result<(), Failure> {
    if let Some(workload) =
        scenario.workload.parts().iter().map(Workload::kind).find(|name| engine.workload(name).is_none())
    {
        return Err(Failure::Usage(format!("the {workload} workload is not registered")));
    }
    let mut plugins = scenario.checkers.iter().flatten().filter(|chosen| !chosen.is_program());
    match plugins.find(|chosen| engine.checker(chosen.name(), &chosen.options).is_none()) {
        Some(missing) => Err(Failure::Usage(format!("the {} checker is not registered", missing.name()))),
        None => Ok(()),
    }
}

/// Refuses options and faults that would have no effect. The adversary looks ahead on a clone of a node.
pub(crate) fn require_supported(engine: &Engine, scenario: &Scenario, kinds: &[Kind]) -> Result<(), Failure> {
    durability::check_options(scenario).map_err(Failure::Usage)?;
    let machines = engine.target_of(scenario)?.machines();
    if kinds.contains(&Kind::Adversary) && machines.is_some_and(|machines| !machines.is_cloneable()) {
        return Err(Failure::Usage(format!(
            "the adversary fault clones nodes, and {} is registered with `without_model_checking`; remove that fault",
            scenario.target.kind()
        )));
    }
    Ok(())
}

/// The clients' timeouts and retry policy.
pub(crate) fn policy(scenario: &Scenario) -> RetryPolicy {
    RetryPolicy {
        timeout: scenario.target.attempt_timeout().max(Duration::from_secs(2)),
        attempt_timeout: scenario.target.attempt_timeout(),
        max_attempts: 100,
        backoff: Duration::from_millis(20),
        exactly_once: scenario.target.facts().exactly_once,
        roam: true,
    }
}

/// The scenario's workload with its options. Of several, this is the register workload or else the first.
pub(crate) fn workload(engine: &Engine, scenario: &Scenario) -> ConfiguredWorkload {
    let parts = scenario.workload.parts();
    configure(engine, parts.iter().find(|part| part.kind() == "register").unwrap_or(&scenario.workload))
}

fn configure(engine: &Engine, part: &Workload) -> ConfiguredWorkload {
    // The scenario was parsed with this engine's plugins.
    let workload = engine.workload(part.kind()).expect("the workload is registered");
    ConfiguredWorkload { workload, options: part.options.clone() }
}

/// The scenario's operations, every choice drawn from the run's seed. `directory` is that of a run of programs.
pub(crate) fn generator(
    engine: &Engine,
    scenario: &Scenario,
    seed: Seed,
    directory: Option<&Path>,
) -> Box<dyn Generator> {
    if scenario.steps.is_empty() {
        return workload_generator(engine, scenario, seed, directory);
    }
    Box::new(StepGenerator::new(unpaced_generator(engine, scenario, seed, directory), scenario))
}

/// The workload's operations without its rate limit.
pub(crate) fn unpaced_generator(
    engine: &Engine,
    scenario: &Scenario,
    seed: Seed,
    directory: Option<&Path>,
) -> Box<dyn Generator> {
    let mut scenario = scenario.clone();
    // A workload that requires a rate keeps the highest one.
    scenario.workload.set_rate(Some(f64::MAX));
    scenario.workload.set_rate(None);
    workload_generator(engine, &scenario, seed, directory)
}

fn workload_generator(
    engine: &Engine,
    scenario: &Scenario,
    seed: Seed,
    directory: Option<&Path>,
) -> Box<dyn Generator> {
    if !scenario.workload.is_combined() {
        return single_generator(engine, scenario, &scenario.workload, seed, directory);
    }
    let mut combined = CombinedGenerator::default();
    for (part, scope) in scenario.workload.parts().iter().zip(scenario.workload.scopes()) {
        let generator = single_generator(engine, scenario, part, seed.derive(part.kind()), directory);
        combined.push(generator, part.concurrency().into(), scope);
    }
    Box::new(combined)
}

fn single_generator(
    engine: &Engine,
    scenario: &Scenario,
    part: &Workload,
    seed: Seed,
    directory: Option<&Path>,
) -> Box<dyn Generator> {
    let size = WorkloadSize {
        nodes: scenario.target.facts().serving_nodes().into(),
        concurrency: part.concurrency().into(),
        time: if scenario.rounds().count() > 1 { TIME_OF_ROUNDS } else { scenario.duration },
    };
    let workload = configure(engine, part);
    let options = &part.options;
    let has_program =
        part.kind() == custom::NAME && options.has(custom::GENERATOR) && !options.words(custom::GENERATOR).is_empty();
    // Stored scenarios are not validated, and replaying one with a bundled target must not start a program.
    if !has_program || !engine.target_of(scenario).is_ok_and(runs_programs) {
        return workload.generator(&size, seed);
    }
    let mut command = UserCommand::new(options.words(custom::GENERATOR), options.text("here"));
    command.assertions = directory.map(|directory| Writer::Generator.new_file(directory));
    command.keep = scenario.keep.iter().cloned().chain(directory.map(Path::to_owned)).collect();
    let seed = seed.derive("generator");
    workload.limit(Box::new(ProgramGenerator::new(command, part.plugin.functions(options), &size, seed)), &size, seed)
}

/// The workloads whose operations can be invoked manually.
const MANUAL_WORKLOADS: [&str; 2] = ["register", "lock"];

/// The workloads of a long-running cluster, each with its function names: the scenario's own, plus registers and locks.
/// Operations are routed to checkers by function name, so a workload whose names would clash is omitted.
fn manual_workloads(engine: &Engine, scenario: &Scenario) -> Vec<(ConfiguredWorkload, Vec<&'static str>)> {
    let functions = |one: &ConfiguredWorkload| {
        let mut functions = one.workload.functions(&one.options);
        functions.extend(one.workload.holds().then_some("access"));
        functions
    };
    let own = workload(engine, scenario);
    let mut taken = functions(&own);
    let mut others = Vec::new();
    for extra in MANUAL_WORKLOADS
        .into_iter()
        .filter_map(|name| engine.workload(name))
        .map(|workload| ConfiguredWorkload::new(workload, &[]))
    {
        let names = functions(&extra);
        if extra.workload.name() == own.workload.name() {
            // Functions outside the workload's mix can still be invoked manually.
            taken.extend(names);
        } else if !names.iter().any(|name| taken.contains(name)) {
            others.push((extra, names));
        }
    }
    std::iter::once((own, taken)).chain(others).collect()
}

/// Whether an operation deletes a key. Histories record a deletion as a write of nil.
pub(crate) fn is_deletion(op: &Op) -> bool {
    op.f == Function::Write && op.key.is_some() && op.value.is_nil()
}

/// Refuses a manual operation that the target does not serve, or whose result could not be checked.
pub fn validate_manual_op(engine: &Engine, scenario: &Scenario, op: &Op) -> Result<(), Failure> {
    let function = op.f.name();
    let facts = scenario.target.facts();
    if scenario.workload.is_combined() && !op.is_probe() {
        return Err(Failure::usage(
            "manual operations cannot be checked together with several workloads; use `load start`",
        ));
    }
    if is_deletion(op) && !facts.serves("delete") {
        return Err(Failure::Usage(format!(
            "this {} target cannot delete keys; that requires a bundled key-value target, or an HTTP, Redis or SQL \
             client with a `delete` operation under `target.client`",
            scenario.target.kind()
        )));
    }
    if !facts.open && !facts.serves(function) {
        return Err(Failure::Usage(format!(
            "{} does not serve `{function}`; supported operations: {}",
            scenario.target.kind(),
            facts.functions.join(", ")
        )));
    }
    let takes = |(one, names): &(ConfiguredWorkload, Vec<&str>)| {
        MANUAL_WORKLOADS.contains(&one.workload.name()) && names.contains(&function)
    };
    if op.is_probe() || manual_workloads(engine, scenario).iter().any(takes) {
        return Ok(());
    }
    Err(Failure::Usage(format!(
        "this cluster runs the {} workload, whose checkers would misread manual register operations; run the \
         workload with `load start`, or start a cluster with `up --workload register`",
        scenario.workload.kind()
    )))
}

/// The checkers of a long-running cluster: those of each of its [`manual_workloads`] whose functions are used.
fn manual_checkers(engine: &Engine, scenario: &Scenario, is_used: impl Fn(&[&str]) -> bool) -> Vec<Box<dyn Checker>> {
    let mut all: Vec<Box<dyn Checker>> = Vec::new();
    for (one, functions) in manual_workloads(engine, scenario) {
        if is_used(&functions) {
            let own = one.checkers_for(scenario.target.facts()).into_iter();
            all.extend(own.map(|checker| {
                Box::new(FilteredChecker { checker, functions: functions.clone() }) as Box<dyn Checker>
            }));
        }
    }
    all
}

/// The checkers of a workload for which the scenario selects none.
fn default_checkers(
    engine: &Engine,
    scenario: &Scenario,
    part: &Workload,
    manual_run: Option<&RunView<'_>>,
) -> Vec<Box<dyn Checker>> {
    match manual_run.filter(|_| !scenario.workload.is_combined()) {
        Some(run) => manual_checkers(engine, scenario, |functions| {
            let matches = |one: OperationRef<'_>| functions.contains(&one.op.name()) && !one.op.is_probe();
            run.operations().any(matches)
        }),
        None if scenario.has_scripted_operations() && part.kind() != "register" => {
            let own = part.plugin.functions(&part.options);
            manual_checkers(engine, scenario, |functions| {
                functions.contains(&"write") || steps::has_load(scenario) && functions.starts_with(&own)
            })
        }
        None => configure(engine, part).checkers_for(scenario.target.facts()),
    }
}

/// The checkers of a scenario. Pass `manual_run` for the run of a long-running cluster.
pub fn checkers(engine: &Engine, scenario: &Scenario, manual_run: Option<&RunView<'_>>) -> Vec<Box<dyn Checker>> {
    // Listing `lost-writes` sets its options, and keeps a workload's default checkers.
    let listed = scenario.checkers.iter().flatten().filter(|one| !durability::configures(one));
    let (programs, plugins): (Vec<_>, Vec<_>) = listed.partition(|one| one.is_program());
    let mut own = Vec::new();
    for part in scenario.workload.parts() {
        let applies = |one: &&CheckerConfig| one.workload.is_none_or(|name| name == part.kind());
        // The scenario was parsed with this engine's plugins.
        let plugin = |one: &CheckerConfig| engine.checker(one.name(), &one.options).expect("the checker is registered");
        let mut chosen: Vec<_> = plugins.iter().copied().filter(applies).map(plugin).collect();
        if chosen.is_empty() {
            chosen = default_checkers(engine, scenario, &part, manual_run);
            if part.kind() == custom::NAME && !programs.iter().any(applies) {
                chosen.push(Box::new(Unchecked));
            }
        }
        own.extend(chosen.into_iter().map(|checker| restrict(checker, Some(part.kind()), scenario)));
    }
    own.extend(durability::checkers(scenario).into_iter().map(|checker| Box::new(checker) as _));
    // Programs come after the searches, so that one that hangs cannot use up their time.
    own.extend(
        programs
            .iter()
            .map(|one| restrict(Box::new(ProgramChecker::from_config(one, &scenario.keep)), one.workload, scenario)),
    );
    let mut checkers = duress_catalog::for_run(own, scenario.target.has_leader(), scenario.limits.min_ok);
    let Limits { min_available, max_latency, max_messages, .. } = scenario.limits;
    if min_available.is_some() || max_latency.is_some() || max_messages.is_some() {
        checkers.push(Box::new(ServiceLevel { min_available, max_latency, max_messages }));
    }
    if scenario.target.kind() == "maelstrom" {
        checkers.extend(duress_health::maelstrom::checkers(scenario.target.options()));
    }
    if engine.target_of(scenario).is_ok_and(runs_programs) {
        checkers.push(Box::new(UnexpectedExits));
        checkers.extend(duress_catalog::for_observed_values(scenario.target.options()));
    }
    checkers.into_iter().map(|checker| declare_custom_operations(checker, scenario)).collect()
}

/// Whether a target's nodes are external programs.
fn runs_programs(target: &dyn TargetAdapter) -> bool {
    #[cfg(feature = "run")]
    return target.programs().is_some();
    #[cfg(not(feature = "run"))]
    return target.machines().is_none();
}
