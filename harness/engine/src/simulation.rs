//! Runs a [`Case`] of any registered target in the simulator.

pub mod trace;

use std::collections::BTreeMap;
use std::path::Path;

use duress_adapter::{Kit, Simulated};
use duress_checker_api::Judge;
use duress_core::history::{Event, Host, Time, jsonl};
use duress_health::faults::FaultsProven;
use duress_health::service_level::ServiceLevel;
use duress_health::stats::Stats;
use duress_hunt::{Case, Done, Selected, Simulator, Step, What};
use duress_scenario::Scenario;
use duress_sim::{Clients, Happening, SimRun, World};
use duress_target_api::NodeId;
use duress_workload_api::Generator;
use smol_str::ToSmolStr;

use crate::files::write;
use crate::{Engine, Failure, RunDir, assemble};

/// The name of the simulator in `--world`.
pub const SIM: &str = "sim";

/// A simulator, and the nodes of each target that it has run. Their allocations are reused between runs.
struct Simulations {
    engine: Engine,
    world: World,
    machines: BTreeMap<&'static str, Box<dyn Simulated>>,
}

/// A simulator for every target that can be simulated.
pub fn simulator(engine: &Engine) -> Box<dyn Simulator> {
    Box::new(Simulations::new(engine))
}

type Watcher<'a> = Option<&'a mut dyn FnMut(Step)>;

impl Simulations {
    fn new(engine: &Engine) -> Simulations {
        Simulations { engine: engine.clone(), world: World::default(), machines: BTreeMap::new() }
    }

    fn carry_out(&mut self, case: &Case, generator: &mut dyn Generator, watch: Watcher<'_>) -> SimRun {
        let target = &case.scenario.target;
        let facts = target.facts();
        let clients =
            Clients { policy: assemble::policy(&case.scenario), sticky: facts.sticky, has_log: facts.has_log };
        let machines = self.machines.entry(target.kind()).or_insert_with(|| {
            // The caller has checked that the target is registered and can be simulated.
            let kit =
                self.engine.target(target.kind()).and_then(Kit::machines).expect("a target that can be simulated");
            kit.simulated()
        });
        let fleet = machines.fleet(target.options(), case.seed().derive("target").0, clients);
        let plan = case.plan(clients.policy.timeout);
        match watch {
            None => self.world.run(fleet, &plan, generator),
            Some(watch) => {
                let mut watcher = |at: Time, what: Happening<'_>| watch(step(&plan.course.nodes, at, what));
                self.world.run_watched(fleet, &plan, generator, &mut watcher)
            }
        }
    }
}

/// The operations of a case.
fn operations<'a>(engine: &Engine, case: &'a Case) -> Selected<'a, Box<dyn Generator>> {
    let generator = assemble::generator(engine, &case.scenario, case.seed());
    Selected::new(generator, &case.operations, case.scenario.workload.concurrency().into())
}

/// Simulates a case with a custom generator.
pub fn scripted(engine: &Engine, case: &Case, generator: &mut dyn Generator) -> SimRun {
    Simulations::new(engine).carry_out(case, generator, None)
}

/// The longest message that is shown, in characters.
const SHOWN: usize = 160;

fn shown(message: &dyn std::fmt::Debug) -> String {
    format!("{message:?}").chars().take(SHOWN).collect()
}

fn step(nodes: &[Host], at: Time, what: Happening<'_>) -> Step {
    let name = |node: NodeId| nodes.get(usize::from(node.0)).cloned().unwrap_or_else(|| node.to_smolstr());
    let local = |node: NodeId, what: String| What::At { node: name(node), what };
    let what = match what {
        Happening::Started { node, records } => local(node, format!("starts with {records} records on its disk")),
        Happening::Sent { from, to, message } => What::Sent { from: name(from), to: name(to), message: shown(message) },
        Happening::Received { from, to, message } => {
            What::Received { from: name(from), to: name(to), message: shown(message) }
        }
        Happening::Lost { from, to, messages } => What::Lost { from: name(from), to: name(to), messages },
        Happening::Timer { node, timer } => local(node, format!("timer {timer:?}")),
        Happening::Synced { node, through } => local(node, format!("has synced up to {through}")),
        Happening::Request { node, request } => local(node, format!("is asked {}", shown(request))),
        Happening::Answer { node, response } => local(node, format!("answers {}", shown(response))),
        Happening::Down { node } => local(node, "is down".into()),
    };
    Step { at, what }
}

impl Simulator for Simulations {
    fn simulate(&mut self, case: &Case) -> SimRun {
        self.carry_out(case, &mut operations(&self.engine, case), None)
    }

    fn operations(&mut self, case: &Case) -> Vec<Done> {
        let mut done = Vec::new();
        let run = self.carry_out(case, &mut operations(&self.engine, case).noting(&mut done), None);
        self.recycle(run);
        done
    }

    fn traced(&mut self, case: &Case, watch: &mut dyn FnMut(Step)) -> SimRun {
        self.carry_out(case, &mut operations(&self.engine, case), Some(watch))
    }

    fn recycle(&mut self, run: SimRun) {
        self.world.recycle(run);
    }

    fn checkers(&self, scenario: &Scenario) -> Vec<Box<dyn Judge>> {
        let mut checkers = assemble::checkers(&self.engine, scenario, None);
        checkers.retain(|checker| judges_the_target(checker.as_ref()));
        checkers
    }
}

/// Whether a checker applies in hunts. Simulated faults need no verification, and a hunt's runs are too short and too
/// faulty for statistics or service levels.
fn judges_the_target(checker: &dyn Judge) -> bool {
    let others: [&dyn Judge; 3] = [&FaultsProven, &Stats { min_ok: 0 }, &ServiceLevel::default()];
    others.iter().all(|other| other.name() != checker.name())
}

/// Writes a history as JSON Lines.
pub(crate) fn write_history(path: &Path, events: &[Event]) -> Result<(), Failure> {
    let mut history = Vec::new();
    for event in events {
        jsonl::write(event, &mut history).map_err(|e| Failure::infrastructure("can't write the history", e))?;
    }
    write(path, &history)
}

/// Writes a run's history and trace hash into its directory.
pub fn keep(run: &SimRun, directory: &RunDir) -> Result<(), Failure> {
    write_history(&directory.history(), &run.events)?;
    trace::store(run, directory).map_err(|e| Failure::infrastructure("can't write the trace hash", e))
}
