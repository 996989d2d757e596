//! Panics and unavailability are found, shrunk and counted. A harness failure is not a finding.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use duress_checker_api::{Budget, Checker, Class, Examiner, Limit, Report, Run, Settings};
use duress_core::history::{Function, Op, Outcome, Process, Value};
use duress_core::plugin::PluginCatalog;
use duress_hunt::guided::CaseFormat;
use duress_hunt::{
    Capabilities, Case, CaseRunner, Example, Executor, ExtraFaults, Finding, HuntProgress, Machines, Searched,
    TraceStep, Worker, shrink,
};
use duress_machine_sim::{Done, Service, SimRun, Simulator, TypedNodes};
use duress_scenario::Scenario;
use duress_target_api::client::{self, Answer, Disposition, RetryPolicy};
use duress_target_api::{ClockReading, Effects, Input, Machine, NodeId, Observation, Role, Status};
use duress_workload_api::{FinalOp, Generator, Next, Slot};

use crate::search::{Silent, options};

/// The defect to simulate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Flaw {
    None,
    /// Panics at the request with this number.
    Panics(u32),
    /// Never answers.
    Silent,
    /// Stops responding after this many requests.
    StopsAfter(u32),
    /// The harness itself fails.
    Harness,
}

/// A node that acknowledges every request until its defect strikes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Toy {
    flaw: Flaw,
    me: NodeId,
    requests: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
struct Ack;

impl Answer for Ack {
    fn disposition(&self) -> Disposition {
        Disposition::Ok
    }
}

impl Machine for Toy {
    type Config = Flaw;
    type Message = ();
    type Record = ();
    type Timer = ();
    type Request = ();
    type Response = Ack;

    fn new(flaw: &Flaw, me: NodeId) -> Toy {
        Toy { flaw: *flaw, me, requests: 0 }
    }

    fn step(&mut self, input: Input<Toy>, now: ClockReading, effects: &mut Effects<Toy>) {
        match input {
            Input::Started { .. } => effects.observe(Observation::Status(self.status(now))),
            Input::Request { id, .. } => {
                self.requests += 1;
                match self.flaw {
                    Flaw::Panics(at) => assert!(self.requests < at, "request {at} is too much"),
                    Flaw::Silent => return,
                    Flaw::StopsAfter(after) if self.requests > after && self.me == NodeId(1) => return,
                    _ => {}
                }
                effects.respond(id, Ack);
            }
            _ => {}
        }
    }

    fn status(&self, _: ClockReading) -> Status {
        Status { role: Role::Replica, term: 0, leader: None, commit_index: 0, digest: 0 }
    }
}

#[derive(Clone)]
struct Clients;

impl Service<Toy> for Clients {
    fn request(&self, _: Process, _: u64, _: &Op) -> Option<()> {
        Some(())
    }

    fn completion(&self, _: &Op, outcome: client::Outcome<Ack>) -> Done {
        let outcome = match outcome {
            client::Outcome::Ok { .. } => Outcome::Ok,
            client::Outcome::Failed { .. } => Outcome::Fail,
            client::Outcome::Unknown { .. } => Outcome::Info,
        };
        let error = (outcome != Outcome::Ok).then(|| "timeout".into());
        Done { outcome, result: Value::Nil, error, node: None, term: None }
    }

    fn policy(&self) -> RetryPolicy {
        RetryPolicy {
            timeout: Duration::from_millis(500),
            attempt_timeout: Duration::from_millis(200),
            max_attempts: 5,
            backoff: Duration::from_millis(20),
            exactly_once: true,
            roam: false,
        }
    }

    fn sticky(&self) -> bool {
        false
    }

    fn has_log(&self) -> bool {
        false
    }
}

/// Generates a fixed number of writes.
struct Writes {
    left: u32,
    harness: bool,
}

impl Generator for Writes {
    fn next(&mut self, _: Slot, _: Duration) -> Next {
        assert!(!self.harness, "injected harness failure");
        let Some(left) = self.left.checked_sub(1) else { return Next::Done };
        self.left = left;
        Next::Op(Op::on(Function::Write, "x", i64::from(left)))
    }

    fn completed(&mut self, _: Slot, _: &duress_core::history::Completion, _: Duration) {}

    fn finale(&self) -> Vec<FinalOp> {
        Vec::new()
    }
}

struct ToyRunner {
    simulator: Simulator,
    nodes: TypedNodes<Toy, Clients>,
    flaw: Flaw,
}

impl ToyRunner {
    fn run(&mut self, case: &Case, done: &mut Vec<duress_hunt::ExecutedOp>) -> SimRun {
        let plan = case.plan(Duration::from_millis(500));
        let writes = Writes { left: 20, harness: self.flaw == Flaw::Harness };
        let mut generator =
            duress_hunt::FilteredGenerator::new(Box::new(writes), &case.operations, plan.config.concurrency)
                .with_log(done);
        self.simulator.run(&mut self.nodes, &plan, &mut generator)
    }
}

impl CaseRunner for ToyRunner {
    fn simulate(&mut self, case: &Case) -> SimRun {
        self.run(case, &mut Vec::new())
    }

    fn operations(&mut self, case: &Case) -> Vec<duress_hunt::ExecutedOp> {
        let mut done = Vec::new();
        self.run(case, &mut done);
        done
    }

    fn traced(&mut self, case: &Case, _: &mut dyn FnMut(TraceStep)) -> SimRun {
        self.simulate(case)
    }

    fn steer(&mut self, case: &Case, steer: &mut dyn FnMut(&mut duress_machine_sim::Execution<'_>)) {
        let plan = case.plan(Duration::from_millis(500));
        let harness = self.flaw == Flaw::Harness;
        let generator = || -> Box<dyn Generator> { Box::new(Writes { left: 20, harness }) };
        steer(&mut self.simulator.start(&mut self.nodes, &plan, &generator));
    }

    fn recycle(&mut self, run: SimRun) {
        self.simulator.recycle(run);
    }

    fn checkers(&self, _: &Scenario) -> Examiner {
        Examiner::new(Vec::new())
    }

    fn checkers_as_written(&self, scenario: &Scenario) -> Examiner {
        self.checkers(scenario)
    }
}

pub(crate) fn scenario() -> Scenario {
    let text = "target: {kind: quorum, nodes: 3}\nworkload: {kind: register, concurrency: 3}\nduration: 2s\nseed: 1\n";
    let plugins = PluginCatalog {
        targets: duress_kv::target::TARGETS,
        workloads: duress_standard_workloads::definitions(),
        checkers: duress_catalog::definitions(),
    };
    Scenario::parse(text, "toy", &[], &plugins).unwrap()
}

struct Toys(Machines, Flaw);

fn runner(flaw: Flaw) -> Box<dyn CaseRunner> {
    Box::new(ToyRunner { simulator: Simulator::new(), nodes: TypedNodes::new(flaw, Clients), flaw })
}

impl Executor for Toys {
    fn capabilities(&self) -> Capabilities {
        // The toy runner cannot be steered, which runs as written need.
        Capabilities { variation: None, ..self.0.capabilities() }
    }

    fn worker(&self) -> Box<dyn Worker + '_> {
        self.0.worker(runner(self.1))
    }

    fn describe(&self, Example { anomaly, origin, kept, .. }: &Example) -> Finding {
        let violation = &kept.get::<duress_hunt::FailingRun>().expect("the run is kept").violations[0];
        let mut finding = Finding::new(anomaly, origin.seed(), Class::Bug, violation.summary.clone());
        finding.explanation.clone_from(&violation.explanation);
        finding
    }
}

fn hunted(flaw: Flaw, runs: u64) -> Searched {
    let scenario = scenario();
    let progress = HuntProgress::default();
    let toys = Toys(Machines::new(scenario.clone(), ExtraFaults::default()), flaw);
    let format = CaseFormat::new(&scenario, None);
    let hunted =
        duress_hunt::search(&toys, &options(runs, 2, true), &format, Default::default(), &progress, &Silent).unwrap();
    assert_eq!(progress.runs.load(Ordering::Relaxed), hunted.totals.runs);
    for Example { anomaly, origin, .. } in &hunted.examples {
        let shrunk = shrink(&scenario, &toys.0.case(origin), anomaly, &|| runner(flaw), 2, Duration::from_secs(20));
        let shrunk = shrunk.expect("the violation repeats");
        assert!(shrunk.complete, "shrinking reached its deadline");
        assert!(
            shrunk.after.faults == 0 && shrunk.after.operations <= 2 && shrunk.after.random_messages == 0,
            "{:?}",
            shrunk.after
        );
        assert_eq!(shrunk.violation.property.name(), anomaly.checker);
    }
    hunted
}

/// The only finding of a hunt, which must violate `property`.
fn finding(flaw: Flaw, runs: u64, property: &str) -> Finding {
    let findings = hunted(flaw, runs).totals.findings;
    assert_eq!(Vec::from_iter(findings.iter().map(|finding| finding.property.name())), [property]);
    findings[0].clone()
}

#[test]
fn a_sound_target_is_clean() {
    let totals = hunted(Flaw::None, 30).totals;
    assert_eq!((totals.runs, totals.clean(), totals.findings.len()), (30, 30, 0));
}

#[test]
fn a_panic_names_its_node_and_says_why() {
    let Finding { runs, summary, signature, .. } = finding(Flaw::Panics(3), 10, "panic");
    assert_eq!((runs, signature.as_str()), (10, "request is too much"));
    assert!(summary.starts_with('n') && summary.ends_with(" panicked: request 3 is too much"), "{summary}");
}

#[test]
fn a_target_that_never_serves_is_unavailable() {
    let summary = finding(Flaw::Silent, 5, "unavailable").summary;
    assert!(summary.starts_with("No client received a response"), "{summary}");
}

#[test]
fn a_target_that_stops_serving_is_unavailable_and_named() {
    let finding = finding(Flaw::StopsAfter(1), 5, "unavailable");
    assert!(finding.summary.contains("n2 did not recover"), "{}", finding.summary);
    assert!(finding.explanation.iter().any(|line| line.starts_with("n2: ")), "{finding:?}");
}

#[test]
fn a_harness_that_fails_is_no_finding() {
    let Searched { totals, failure, .. } = hunted(Flaw::Harness, 1_000);
    assert!(totals.findings.is_empty(), "{:?}", totals.findings);
    assert!(failure.expect("the failure is recorded").ends_with("injected harness failure"));
    assert!(totals.runs < 1_000, "the hunt must stop");
}

/// A checker that reports an exhausted budget a given number of times, as if its process had been stopped.
struct Starved(Limit, AtomicU32);

impl Checker for Starved {
    fn name(&self) -> &'static str {
        "kept-waiting"
    }

    fn about(&self) -> &'static str {
        "nothing"
    }

    fn check(&self, _: &Run<'_>, _: &Settings) -> Report {
        if self.1.fetch_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1)).is_err() {
            return Report::valid(self.name(), "In time.");
        }
        let mut report = Report::unknown(self.name(), Class::Inconclusive, "Given up.");
        report.give_up(self.0);
        report
    }
}

#[test]
fn a_search_that_ran_out_of_time_is_tried_once_more() {
    let mut toys =
        ToyRunner { simulator: Simulator::new(), nodes: TypedNodes::new(Flaw::None, Clients), flaw: Flaw::None };
    let run = toys.simulate(&Case::from_scenario(&scenario()));
    let unknown = |limit: Limit, times: u32| {
        let examiner = Examiner::new(vec![Box::new(Starved(limit, times.into()))]);
        let reason = duress_hunt::check_run(&run, &examiner, &Budget::default()).unknown;
        reason.is_some_and(|reason| reason.1 == "Given up.")
    };
    assert!(!unknown(Limit::Time, 1));
    assert!(unknown(Limit::Time, 2));
    assert!(unknown(Limit::Memory, 1));
}
