//! The schedule that a guided search records must repeat the run that it steered.

use std::sync::{Arc, Mutex};
use std::time::Instant;

use duress_checker_api::{Checker, Examiner, Report, Run, Settings};
use duress_core::history::{Event, EventKind};
use duress_engine::simulation::simulator;
use duress_hunt::WorkerError;
use duress_hunt::guided::{CaseFormat, Recipe};
use duress_hunt::{
    Capabilities, Case, CaseRunner, Control, Example, ExecutedOp, Executor, Finding, HuntProgress, Machines, Observer,
    RunResult, SearchOptions, Task, Totals, TraceStep, Worker,
};
use duress_machine_sim::{Execution, SimRun};
use duress_scenario::Scenario;

fn engine() -> duress::Engine {
    let targets = &[duress_bundled::TARGETS, duress_bundled_systems::TARGETS];
    duress::Plugins { targets, workloads: &[duress_textbook_workloads::WORKLOADS], ..duress::Plugins::default() }.into()
}

fn scenario(target: &str, key: &str, value: &str) -> Scenario {
    duress::scenario(engine()).target(target).seed(1).set(key, value).build().unwrap()
}

/// A checker that accepts every history, and keeps it.
#[derive(Clone, Default)]
struct Histories(Arc<Mutex<Vec<Vec<Event>>>>);

impl Checker for Histories {
    fn name(&self) -> &'static str {
        "histories"
    }

    fn about(&self) -> &'static str {
        "keeps every history"
    }

    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        self.0.lock().unwrap().push(run.events.to_vec());
        Report::valid(self.name(), "")
    }
}

/// The simulator, with [`Histories`] as its only checker.
struct Recorder(Box<dyn CaseRunner>, Histories);

impl CaseRunner for Recorder {
    fn simulate(&mut self, case: &Case) -> SimRun {
        self.0.simulate(case)
    }

    fn operations(&mut self, case: &Case) -> Vec<ExecutedOp> {
        self.0.operations(case)
    }

    fn traced(&mut self, case: &Case, watch: &mut dyn FnMut(TraceStep)) -> SimRun {
        self.0.traced(case, watch)
    }

    fn steer(&mut self, case: &Case, steer: &mut dyn FnMut(&mut Execution<'_>)) {
        self.0.steer(case, steer);
    }

    fn recycle(&mut self, run: SimRun) {
        self.0.recycle(run);
    }

    fn checkers(&self, _: &Scenario) -> Examiner {
        Examiner::new(vec![Box::new(self.1.clone())])
    }

    fn checkers_as_written(&self, scenario: &Scenario) -> Examiner {
        self.checkers(scenario)
    }
}

/// An executor that simulates the recorded case of each run again.
struct Repeater {
    machines: Machines,
    differences: Mutex<Vec<String>>,
}

struct RepeatingWorker<'a> {
    machines: &'a Machines,
    differences: &'a Mutex<Vec<String>>,
    inner: Box<dyn Worker + 'a>,
    histories: Histories,
}

impl Executor for Repeater {
    fn capabilities(&self) -> Capabilities {
        Capabilities { variation: None, ..self.machines.capabilities() }
    }

    fn worker(&self) -> Box<dyn Worker + '_> {
        let histories = Histories::default();
        let inner = self.machines.worker(Box::new(Recorder(simulator(&engine()), histories.clone())));
        Box::new(RepeatingWorker { machines: &self.machines, differences: &self.differences, inner, histories })
    }

    fn describe(&self, example: &Example) -> Finding {
        panic!("unexpected finding: {:?}", example.anomaly)
    }
}

impl Observer for Repeater {
    fn checkpoint(&self, _: &mut Totals, _: &[Arc<Recipe>]) -> Vec<Arc<Recipe>> {
        Vec::new()
    }
}

impl Worker for RepeatingWorker<'_> {
    fn execute(&mut self, task: &Task, control: &Control<'_>) -> Result<Vec<RunResult>, WorkerError> {
        let results = self.inner.execute(task, control)?;
        let histories = std::mem::take(&mut *self.histories.0.lock().unwrap());
        assert_eq!(results.len(), histories.len());
        for (result, steered) in results.iter().zip(histories) {
            let case = self.machines.case(&result.origin);
            let repeated = simulator(&engine()).simulate(&case).events;
            let differs = |(one, other): &(&Event, &Event)| one != other && !matches!(one.kind, EventKind::Header(_));
            if let Some(difference) = steered.iter().zip(&repeated).find(differs) {
                self.differences.lock().unwrap().push(format!("{difference:?} in {:?}", case.schedule));
            }
        }
        Ok(results)
    }
}

/// The nodes of this target send bursts of messages, which arrive in consecutive nanoseconds.
#[test]
fn recorded_schedules_repeat_the_steered_runs() {
    repeats(scenario("snapshot", "duration", "6s"));
}

/// Only a target with a leader gets handovers and congestions, and only one with leases gets drift.
#[test]
fn recorded_schedules_repeat_faults_at_the_leader() {
    repeats(scenario("paxos", "target.reads", "lease"));
}

fn repeats(scenario: Scenario) {
    const RUNS: u64 = 400;
    let machines = Machines::new(scenario.clone(), duress_hunt::implied(&scenario));
    let executor = Repeater { machines, differences: Mutex::default() };
    let options = SearchOptions {
        runs: Some(RUNS),
        time: None,
        began: Instant::now(),
        jobs: 1,
        keep_going: false,
        base: 1,
        preceding: 0,
        is_guided: true,
        regressions: Vec::new(),
        tries: 1,
        stored: Vec::new(),
        known: Vec::new(),
    };
    let format = CaseFormat::new(&scenario, None);
    let progress = HuntProgress::default();
    let searched = duress_hunt::search(&executor, &options, &format, Default::default(), &progress, &executor).unwrap();
    assert_eq!(searched.totals.runs, RUNS);
    assert_eq!(executor.differences.lock().unwrap().first(), None);
}
