//! Runs a [`Case`] of any registered target in the simulator.

pub mod trace;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};

use duress_adapter::{SimulatedTarget, TargetAdapter};
use duress_checker_api::{Examiner, text};
use duress_core::history::{Event, Host, Time, jsonl};
use duress_hunt::{Case, CaseRunner, ExecutedOp, FilteredGenerator, TraceEvent, TraceStep, in_environment};
use duress_machine_sim::{Clients, ErasedNodes, Execution, SimEvent, SimOutcome, SimPlan, SimRun, Simulator};
use duress_scenario::Scenario;
use duress_target_api::NodeId;
use duress_workload_api::Generator;
use smol_str::ToSmolStr;

use crate::assemble::Scope;
use crate::files::write;
pub use crate::registry::SIM;
use crate::{Engine, Failure, RunDir, RunResults, assemble, check};

/// A simulator, and the nodes of each target that it has run. Their allocations are reused between runs.
struct SimRunner {
    engine: Engine,
    simulator: Simulator,
    machines: BTreeMap<&'static str, Box<dyn SimulatedTarget>>,
}

/// A simulator for every target that can be simulated.
pub fn simulator(engine: &Engine) -> Box<dyn CaseRunner> {
    Box::new(SimRunner::new(engine))
}

type Watcher<'a> = Option<&'a mut dyn FnMut(TraceStep)>;

impl SimRunner {
    fn new(engine: &Engine) -> SimRunner {
        SimRunner { engine: engine.clone(), simulator: Simulator::default(), machines: BTreeMap::new() }
    }

    /// The simulator, and the nodes and the plan of a case.
    fn prepare(&mut self, case: &Case) -> (&mut Simulator, &mut dyn ErasedNodes, SimPlan) {
        let target = &case.scenario.target;
        let facts = target.facts();
        let clients =
            Clients { policy: assemble::policy(&case.scenario), sticky: facts.sticky, has_log: facts.has_log };
        let machines = self.machines.entry(target.kind()).or_insert_with(|| {
            // The caller has checked that the target is registered and can be simulated.
            let adapter = self
                .engine
                .target(target.kind())
                .and_then(TargetAdapter::machines)
                .expect("the target supports simulation");
            adapter.simulated()
        });
        let nodes = machines.nodes(target.options(), case.seed().derive("target").0, clients);
        self.simulator.track_writes(assemble::write_tracker(&case.scenario));
        self.simulator.test_workloads(assemble::self_tests::closing(&self.engine, &case.scenario));
        (&mut self.simulator, nodes, case.plan(clients.policy.timeout))
    }

    fn run_case(&mut self, case: &Case, generator: &mut dyn Generator, watch: Watcher<'_>) -> SimRun {
        let (simulator, nodes, plan) = self.prepare(case);
        in_environment(case, nodes, |nodes| match watch {
            None => simulator.run(nodes, &plan, generator),
            Some(watch) => {
                let mut watcher = |at: Time, event: SimEvent<'_>| watch(step(&plan.config.nodes, at, event));
                simulator.run_watched(nodes, &plan, generator, &mut watcher)
            }
        })
    }
}

/// The operations of a case.
fn operations<'a>(engine: &Engine, case: &'a Case) -> FilteredGenerator<'a> {
    let generator = assemble::generator(engine, &case.scenario, case.seed(), None);
    FilteredGenerator::new(generator, &case.operations, case.scenario.slots())
}

/// Simulates a case with a custom generator.
pub fn scripted(engine: &Engine, case: &Case, generator: &mut dyn Generator) -> SimRun {
    SimRunner::new(engine).run_case(case, generator, None)
}

/// The longest message that is shown, in characters.
const MAX_MESSAGE_CHARS: usize = 160;

fn format_message(message: &dyn std::fmt::Debug) -> String {
    format!("{message:?}").chars().take(MAX_MESSAGE_CHARS).collect()
}

fn step(nodes: &[Host], at: Time, event: SimEvent<'_>) -> TraceStep {
    let name = |node: NodeId| nodes.get(usize::from(node.0)).cloned().unwrap_or_else(|| node.to_smolstr());
    let is_routine = matches!(event, SimEvent::Timer { .. } | SimEvent::Synced { .. });
    let local = |node: NodeId, event: String| TraceEvent::Local { node: name(node), event, is_routine };
    let event = match event {
        SimEvent::Started { node, records } => {
            local(node, format!("starts with {} on its disk", text::count(records, "record")))
        }
        SimEvent::Sent { from, to, message } => {
            TraceEvent::Sent { from: name(from), to: name(to), message: format_message(message) }
        }
        SimEvent::Received { from, to, message } => {
            TraceEvent::Received { from: name(from), to: name(to), message: format_message(message) }
        }
        SimEvent::Lost { from, to, messages } => TraceEvent::Lost { from: name(from), to: name(to), messages },
        SimEvent::Timer { node, timer } => local(node, format!("timer {timer:?}")),
        SimEvent::Synced { node, through } => local(node, format!("has synced up to {through}")),
        SimEvent::Request { node, request } => local(node, format!("request {}", format_message(request))),
        SimEvent::Answer { node, response } => local(node, format!("response {}", format_message(response))),
        SimEvent::Down { node } => local(node, "is down".into()),
    };
    TraceStep { at, event }
}

impl CaseRunner for SimRunner {
    fn simulate(&mut self, case: &Case) -> SimRun {
        self.run_case(case, &mut operations(&self.engine, case), None)
    }

    fn operations(&mut self, case: &Case) -> Vec<ExecutedOp> {
        let mut executed = Vec::new();
        let run = self.run_case(case, &mut operations(&self.engine, case).with_log(&mut executed), None);
        self.recycle(run);
        executed
    }

    fn traced(&mut self, case: &Case, watch: &mut dyn FnMut(TraceStep)) -> SimRun {
        self.run_case(case, &mut operations(&self.engine, case), Some(watch))
    }

    fn steer(&mut self, case: &Case, steer: &mut dyn FnMut(&mut Execution<'_>)) {
        let engine = self.engine.clone();
        let (simulator, nodes, plan) = self.prepare(case);
        in_environment(case, nodes, |nodes| {
            let generator = || -> Box<dyn Generator> { Box::new(operations(&engine, case)) };
            steer(&mut simulator.start(nodes, &plan, &generator));
        });
    }

    fn recycle(&mut self, run: SimRun) {
        self.simulator.recycle(run);
    }

    fn checkers(&self, scenario: &Scenario) -> Examiner {
        assemble::examiner(&self.engine, scenario, Scope::Varied)
    }

    fn checkers_as_written(&self, scenario: &Scenario) -> Examiner {
        assemble::examiner(&self.engine, scenario, Scope::AsWritten)
    }
}

/// A history as JSON Lines.
pub(crate) fn history_text(events: &[Event]) -> String {
    let mut history = Vec::new();
    events.iter().for_each(|event| jsonl::write(event, &mut history).expect("events can be written to memory"));
    String::from_utf8(history).expect("JSON is UTF-8")
}

/// Writes a run's history and trace hash into its directory.
pub fn store(run: &SimRun, directory: &RunDir) -> Result<(), Failure> {
    write(&directory.history(), history_text(&run.events).as_bytes())?;
    trace::store(run, directory)
}

/// A simulated run that has been stored and checked.
pub struct SimulatedRun {
    /// The directory of the history and the results.
    pub directory: RunDir,
    /// The results of reading that directory back.
    pub checked: RunResults,
    /// The simulator's statistics and trace hash, without the events.
    pub run: SimRun,
}

impl SimulatedRun {
    /// Simulates a scenario as written, which has passed [`assemble::require_simulatable`], into a run directory with
    /// that scenario. `simulated` is called between the simulation, which cannot be interrupted, and the checks.
    pub fn new(
        engine: &Engine,
        scenario: &Scenario,
        directory: RunDir,
        simulated: &dyn Fn(),
    ) -> Result<SimulatedRun, Failure> {
        let case = Case::as_run(scenario);
        let path = directory.history();
        let failed = |error: io::Error| Failure::infrastructure(&format!("cannot write {}", path.display()), error);
        let mut file = File::create(&path).map_err(failed)?;
        let mut text = Vec::new();
        let mut written = Ok(());
        let mut store = |events: &[Event]| {
            if written.is_ok() {
                text.clear();
                written = events
                    .iter()
                    .try_for_each(|event| jsonl::write(event, &mut text))
                    .and_then(|()| file.write_all(&text));
            }
        };
        let run = {
            let mut runner = SimRunner::new(engine);
            let (simulator, nodes, plan) = runner.prepare(&case);
            in_environment(&case, nodes, |nodes| {
                simulator.run_streamed(nodes, &plan, &mut operations(engine, &case), &mut store)
            })
        };
        simulated();
        written.map_err(failed)?;
        trace::store(&run, &directory)?;
        Ok(SimulatedRun { checked: check::check_and_store(engine, &directory, scenario)?, directory, run })
    }

    /// Fails if the simulator itself panicked, so that the results say nothing about the target.
    pub fn require_completed(&self) -> Result<(), Failure> {
        match &self.run.ended {
            SimOutcome::Panicked { node: None, message } => {
                Err(Failure::infrastructure("the simulator panicked", message))
            }
            _ => Ok(()),
        }
    }
}
