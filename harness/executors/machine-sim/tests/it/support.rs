//! Helpers that simulate the bundled service and check its histories.
#![allow(
    dead_code,
    unreachable_pub,
    clippy::allow_attributes,
    reason = "the tests and the benchmark each use a part of it"
)]

use std::time::Duration;

use duress_checker_api::{Results, Run, Settings, Verdict, check_all};
use duress_core::history::{Function, Op, Outcome, Process, Value};
use duress_core::seed::Seed;
use duress_fault::{
    ClockChange, Clocks, DelayDistribution, DiskFault, Effect, Fault, Grudge, HostFault, Kind, LinkFault, Plan,
    Selector, Share, Sides,
};
use duress_kv::{api, paxos, primary_backup, quorum};
use duress_machine_sim::{Done, Service, SimObserver, SimOutcome, SimPlan, SimRun, Simulator, TimedFault, TypedNodes};
use duress_standard_workloads::register;
use duress_target_api::Machine;
use duress_target_api::client::{self, RetryPolicy};
use duress_workload_api::{ConfiguredWorkload, Generator, WorkloadSize};
use smol_str::{SmolStr, ToSmolStr, format_smolstr};

const SET: &str = "set/";

/// A machine of the bundled service.
pub trait Bundled: Machine<Request = api::Request, Response = api::Response> + Clone {}
impl<M: Machine<Request = api::Request, Response = api::Response> + Clone> Bundled for M {}

/// The bundled service's clients.
#[derive(Clone, Debug)]
pub struct Kv {
    pub policy: RetryPolicy,
    pub sticky: bool,
    pub has_log: bool,
}

impl Kv {
    pub fn logged() -> Kv {
        Kv { policy: policy(true), sticky: true, has_log: true }
    }

    pub fn quorum() -> Kv {
        Kv { policy: policy(false), sticky: false, has_log: false }
    }
}

fn policy(exactly_once: bool) -> RetryPolicy {
    RetryPolicy {
        timeout: Duration::from_secs(2),
        attempt_timeout: Duration::from_millis(if exactly_once { 500 } else { 1500 }),
        max_attempts: 100,
        backoff: Duration::from_millis(20),
        exactly_once,
        roam: true,
    }
}

fn text(value: &Value) -> Option<SmolStr> {
    match value {
        Value::Nil => None,
        Value::Int(number) => Some(number.to_smolstr()),
        Value::Text(text) => Some(text.clone()),
        other => panic!("the service has no value {other}"),
    }
}

fn value(stored: Option<&SmolStr>) -> Value {
    match stored {
        None => Value::Nil,
        Some(text) => text.parse().map_or_else(|_| Value::Text(text.clone()), Value::Int),
    }
}

fn result(reply: &api::Reply, op: &Op) -> Value {
    match (reply, &op.f, &op.key) {
        (api::Reply::Value(stored), Function::Read, Some(_)) => value(stored.as_ref()),
        (api::Reply::Entries(entries), Function::Read, None) => {
            let element = |(key, _): &(SmolStr, SmolStr)| Value::Int(key.strip_prefix(SET).unwrap().parse().unwrap());
            Value::Vector(entries.iter().map(element).collect())
        }
        (api::Reply::Granted(token), Function::Acquire, _) => token.0.into(),
        (api::Reply::Done, ..) => Value::Nil,
        other => panic!("a wrong answer: {other:?}"),
    }
}

/// Converts a history operation to a service operation.
fn service_op(op: &Op) -> api::Op {
    let number = |name| op.value.get(name).and_then(Value::as_u64).unwrap();
    let lease = || Duration::from_millis(number("lease-ms"));
    let Some(key) = op.key_text().cloned() else {
        return match op.f {
            Function::Add => api::Op::Write { key: format_smolstr!("{SET}{}", op.value), value: "1".into() },
            Function::Read => api::Op::Scan { prefix: SET.into() },
            _ => panic!("the service has no {op}"),
        };
    };
    match (op.name(), op.value.as_sequence()) {
        ("read", _) => api::Op::Read { key },
        ("write", _) => api::Op::Write { key, value: text(&op.value).unwrap_or_default() },
        ("cas", Some([from, to])) => api::Op::Cas { key, from: text(from), to: text(to).unwrap_or_default() },
        ("acquire", _) => api::Op::Acquire { lock: key, lease: lease() },
        ("renew", _) => api::Op::Renew { lock: key, token: api::Token(number("token")), lease: lease() },
        ("release", _) => api::Op::Release { lock: key, token: api::Token(op.value.as_u64().unwrap()) },
        _ => panic!("the service has no {op}"),
    }
}

impl<M: Bundled> Service<M> for Kv {
    fn request(&self, process: Process, sequence: u64, op: &Op) -> Option<api::Request> {
        let op = service_op(op);
        Some(api::Request { client: api::ClientId(process.0), sequence, op })
    }

    fn completion(&self, op: &Op, outcome: client::Outcome<api::Response>) -> Done {
        let (outcome, answer, otherwise) = match outcome {
            client::Outcome::Ok { answer, .. } => (Outcome::Ok, Some(answer), "wrong-answer"),
            client::Outcome::Failed { answer } => (Outcome::Fail, answer, "unreachable"),
            client::Outcome::Unknown { answer } => (Outcome::Info, answer, "timeout"),
        };
        let (result, error) = match answer.as_ref().map(|answer| &answer.result) {
            Some(Ok(reply)) => (result(reply, op), None),
            Some(Err(refusal)) => (Value::Nil, Some(SmolStr::new_static(refusal.name()))),
            None => (Value::Nil, Some(SmolStr::new_static(otherwise))),
        };
        let node = answer.as_ref().map(|answer| usize::from(answer.node.0));
        Done { outcome, result, error, node, term: answer.map(|answer| answer.term) }
    }

    fn policy(&self) -> RetryPolicy {
        self.policy
    }

    fn sticky(&self) -> bool {
        self.sticky
    }

    fn has_log(&self) -> bool {
        self.has_log
    }
}

/// A register workload with about `ops` operations over the plan's time.
pub fn registers(plan: &SimPlan, ops: u64) -> Box<dyn Generator> {
    let rate = ops as f64 / plan.config.time.as_secs_f64();
    let options = [("keys", 2.into()), ("ops_per_key", 60.into()), ("rate", rate.into())];
    workload(plan, &ConfiguredWorkload::new(&register::RegisterWorkload, &options))
}

pub fn workload(plan: &SimPlan, chosen: &ConfiguredWorkload) -> Box<dyn Generator> {
    chosen.generator(
        &WorkloadSize { nodes: plan.config.nodes.len(), concurrency: plan.config.concurrency, time: plan.config.time },
        plan.config.seed,
    )
}

/// Runs the workload's checkers and the standard ones.
pub fn check_run(run: &SimRun, chosen: &ConfiguredWorkload, leads: bool) -> Results {
    let checkers = duress_catalog::for_run(chosen.checkers(), leads, 1);
    let run = Run::new(&run.events, false).expect("a simulated history is well formed");
    check_all(&run, &checkers, &Settings::default())
}

pub fn register_options() -> ConfiguredWorkload {
    ConfiguredWorkload::new(&register::RegisterWorkload, &[])
}

/// Faults of the common kinds, drawn from the seed for the plan's time.
pub fn common_faults(plan: &SimPlan, every: Duration, leads: bool) -> Vec<TimedFault> {
    let delay =
        LinkFault::Delay { by: Duration::from_millis(100), jitter: Duration::ZERO, shape: DelayDistribution::Constant };
    let drawn = Plan {
        kinds: vec![Kind::Partition, Kind::Kill, Kind::Pause, Kind::Delay],
        interval: every,
        duration: every / 2,
        effects: [(Kind::Delay, vec![Effect::Links(delay)])].into(),
        clients: if plan.config.seed.decide(&[77]).chance(0.5) { Sides::Split } else { Sides::Stay },
        grudges: Grudge::ALL.iter().map(|(grudge, _)| grudge.clone()).collect(),
        ..Plan::default()
    }
    .fit(plan.config.nodes.len(), leads);
    let drawn = drawn.schedule(plan.config.seed.derive("schedule"), plan.config.time);
    drawn.faults().to_vec()
}

/// Every kind of fault, several at a time.
pub fn all_faults(plan: &SimPlan, leads: bool) -> Vec<TimedFault> {
    let mut faults = common_faults(plan, Duration::from_millis(600), leads);
    let seed = plan.config.seed.derive("more faults");
    let total = plan.config.time.saturating_sub(Duration::from_millis(100));
    for number in 0..6 {
        let decide = |topic: u64| seed.decide(&[number, topic]);
        let selector = match decide(0).below(3) {
            2 => Selector::All,
            // Two nodes have no minority.
            1 if plan.config.nodes.len() > 2 => Selector::Minority,
            _ => Selector::One,
        };
        let by = decide(1).between(Duration::from_millis(1), Duration::from_millis(40));
        let fault = match decide(2).below(9) {
            0 => Fault::Hosts { selector, effect: HostFault::power_loss(true) },
            1 => Fault::Hosts { selector, effect: HostFault::Disk(DiskFault::Slow(by)) },
            2 => Fault::Hosts { selector, effect: HostFault::Disk(DiskFault::Full) },
            3 => {
                let by = (by * 100).as_nanos() as i64;
                let change = ClockChange::Jump(if decide(3).chance(0.5) { -by } else { by });
                Fault::Hosts { selector, effect: HostFault::Clock { clocks: Clocks::Wall, change } }
            }
            4 => {
                let change = ClockChange::Rate(decide(4).below(8000) as i32 - 4000);
                Fault::Hosts { selector, effect: HostFault::Clock { clocks: Clocks::All, change } }
            }
            5 => Fault::Hosts { selector, effect: HostFault::CrashLoop { every: by } },
            6 => Fault::Hosts { selector, effect: HostFault::Memory { headroom: 1 << 20 } },
            7 => Fault::Hosts { selector, effect: HostFault::Descriptors { spare: decide(4).below(3) as u32 } },
            _ => Fault::Hosts { selector, effect: HostFault::Slow(Share::percent(5 + decide(4).below(50) as u32)) },
        };
        let at = decide(5).between(Duration::ZERO, total);
        let duration = decide(6).between(Duration::from_millis(10), Duration::from_millis(500));
        faults.push(TimedFault::new(1000 + number, at, duration, fault));
    }
    faults
}

/// Describes a failed run.
pub fn explain(seed: u64, run: &SimRun, results: &Results) -> String {
    let reports: Vec<String> = results
        .reports
        .iter()
        .filter(|report| report.verdict != Verdict::Valid)
        .map(|report| format!("{}: {}\n{}", report.checker, report.summary, report.explanation.join("\n")))
        .collect();
    format!("seed {seed}: {:?}\n{}", run.ended, reports.join("\n"))
}

pub fn complete(run: &SimRun) -> bool {
    matches!(run.ended, SimOutcome::Complete { converged: true, .. })
}

/// A simulator with the service's machines.
pub struct Cluster<M: Bundled> {
    pub simulator: Simulator,
    pub service: Kv,
    pub machines: Option<TypedNodes<M, Kv>>,
}

impl<M: Bundled> Cluster<M> {
    pub fn new(service: Kv) -> Cluster<M> {
        Cluster { simulator: Simulator::new(), service, machines: None }
    }

    /// Reconfigures the machines, reusing their allocations.
    fn configured<'a>(
        machines: &'a mut Option<TypedNodes<M, Kv>>,
        config: &M::Config,
        service: &Kv,
    ) -> &'a mut TypedNodes<M, Kv> {
        let machines = machines.get_or_insert_with(|| TypedNodes::new(config.clone(), service.clone()));
        machines.configure(config.clone(), service.clone());
        machines
    }

    pub fn run(&mut self, plan: &SimPlan, config: &M::Config, generator: &mut dyn Generator) -> SimRun {
        self.simulator.run(Self::configured(&mut self.machines, config, &self.service), plan, generator)
    }

    pub fn run_watched(
        &mut self,
        plan: &SimPlan,
        config: &M::Config,
        generator: &mut dyn Generator,
        watch: &mut dyn SimObserver,
    ) -> SimRun {
        self.simulator.run_watched(Self::configured(&mut self.machines, config, &self.service), plan, generator, watch)
    }

    pub fn recycle(&mut self, run: SimRun) {
        self.simulator.recycle(run);
    }
}

pub fn paxos_cluster() -> Cluster<paxos::Paxos> {
    Cluster::new(Kv::logged())
}

pub fn primary_backup_cluster() -> Cluster<primary_backup::PrimaryBackup> {
    Cluster::new(Kv::logged())
}

pub fn quorum_cluster() -> Cluster<quorum::Quorum> {
    Cluster::new(Kv::quorum())
}

pub fn paxos_config(seed: u64, nodes: u16) -> paxos::Config {
    paxos::Config::new(nodes, Seed(seed).derive("target"))
}
