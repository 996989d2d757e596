//! Targets in the simulated world: what carries out a [`Case`], whatever it is of.

pub(crate) mod trace;

use std::collections::BTreeMap;

use duress_adapter::{Kit, Simulated};
use duress_checkers::Judge;
use duress_core::history::{Host, Time, jsonl};
use duress_hunt::{Case, Done, Selected, Simulator, Step, What};
use duress_scenario::Scenario;
use duress_sim::{Clients, Happening, SimRun, World};
use duress_target_api::NodeId;
use duress_workloads::Generator;
use smol_str::ToSmolStr;

use crate::exit::Failure;
use crate::rundir::RunDir;
use crate::{assemble, plugs};

/// Runs cases of any target whose nodes are machines: one world, and the machines of each target that
/// was asked for. They are kept, and their memory with them.
#[derive(Default)]
pub(crate) struct Simulations {
    world: World,
    machines: BTreeMap<&'static str, Box<dyn Simulated>>,
}

/// A simulator for every target that can be simulated.
pub(crate) fn simulator() -> Box<dyn Simulator> {
    Box::new(Simulations::default())
}

type Watcher<'a> = Option<&'a mut dyn FnMut(Step)>;

impl Simulations {
    fn carry_out(&mut self, case: &Case, generator: &mut dyn Generator, watch: Watcher<'_>) -> SimRun {
        let target = &case.scenario.target;
        let facts = target.facts();
        let clients =
            Clients { policy: assemble::policy(&case.scenario), sticky: facts.sticky, has_log: facts.has_log };
        let machines = self.machines.entry(target.kind()).or_insert_with(|| {
            // Whoever read the scenario knows no other targets, and made sure that this one can be
            // simulated.
            let kit = plugs::kit(target.kind()).and_then(Kit::machines).expect("a target that can be simulated");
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
fn operations(case: &Case) -> Selected<'_, Box<dyn Generator>> {
    let generator = assemble::generator(&case.scenario, case.seed());
    Selected::new(generator, &case.operations, case.scenario.workload.concurrency().into())
}

/// Carries out a case with other operations than its own.
pub(crate) fn scripted(case: &Case, generator: &mut dyn Generator) -> SimRun {
    Simulations::default().carry_out(case, generator, None)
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
        self.carry_out(case, &mut operations(case), None)
    }

    fn operations(&mut self, case: &Case) -> Vec<Done> {
        let mut done = Vec::new();
        let run = self.carry_out(case, &mut operations(case).noting(&mut done), None);
        self.recycle(run);
        done
    }

    fn traced(&mut self, case: &Case, watch: &mut dyn FnMut(Step)) -> SimRun {
        self.carry_out(case, &mut operations(case), Some(watch))
    }

    fn recycle(&mut self, run: SimRun) {
        self.world.recycle(run);
    }

    fn checkers(&self, scenario: &Scenario) -> Vec<Box<dyn Judge>> {
        assemble::checkers(scenario, None)
    }
}

/// Writes a run's history and trace hash into its directory.
pub(crate) fn keep(run: &SimRun, directory: &RunDir) -> Result<(), Failure> {
    let mut history = Vec::new();
    for event in &run.events {
        jsonl::write(event, &mut history).map_err(|e| Failure::infrastructure("can't write the history", e))?;
    }
    write(&directory.history(), &history)?;
    trace::store(run, directory).map_err(|e| Failure::infrastructure("can't write the trace hash", e))
}

/// Writes a file of a run directory.
pub(crate) fn write(path: &std::path::Path, bytes: &[u8]) -> Result<(), Failure> {
    std::fs::write(path, bytes).map_err(|e| Failure::infrastructure(&format!("can't write {}", path.display()), e))
}
