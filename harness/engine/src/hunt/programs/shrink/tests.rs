//! Tests the passes against a function that stands in for the simulator.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use duress_checker_api::Class;
use duress_core::history::{Event, EventKind, Host, Phase, Time};
use duress_fault::{Kind, Selector, TimedFault, Trigger};
use duress_hunt::{FailedCheck, Purpose};
use duress_scenario::Scenario;

use super::{Shrinker, ShrunkRun};
use crate::hunt::programs::clock::ScheduleClock;
use crate::hunt::programs::landmarks::Landmarks;
use crate::hunt::programs::outcome::RunOutcome;
use crate::hunt::programs::pin::schedule;
use crate::hunt::programs::tests::plugins;
use crate::hunt::programs::trials::{IsOverdue, Runner, Trials};
use crate::{Engine, Registry};

/// The time of the only election.
const ELECTION: Duration = Duration::from_millis(4_990);

struct FakeSimulator {
    class: Class,
    /// The time of the violation in a run of a scenario, if it has one.
    fails: fn(&Scenario) -> Option<Duration>,
    executed: Mutex<Vec<Scenario>>,
}

impl FakeSimulator {
    fn outcome(&self, scenario: &Scenario) -> RunOutcome {
        let checker = "fake".into();
        let signatures = vec![String::new()];
        let check = FailedCheck::new(checker, signatures, self.class, String::new());
        let operations = [(scenario.workload.rate().unwrap() * scenario.duration.as_secs_f64()) as u32, 0, 0];
        let failed = Vec::from_iter((self.fails)(scenario).map(|_| check));
        RunOutcome { failed, operations, situation: Some(Default::default()), ..Default::default() }
    }
}

impl Runner for FakeSimulator {
    fn admit(&self, wanted: &dyn Fn() -> bool, work: &mut dyn FnMut()) {
        wanted().then(work);
    }

    fn execute(&self, scenario: &Scenario, _: Purpose, _: IsOverdue<'_>) -> Option<RunOutcome> {
        self.executed.lock().unwrap().push(scenario.clone());
        Some(self.outcome(scenario))
    }

    fn is_deterministic(&self) -> bool {
        true
    }
}

fn start(timed: &TimedFault) -> Duration {
    timed.at + if timed.when.is_some() { ELECTION } else { Duration::ZERO }
}

fn victims(timed: &TimedFault) -> &[Host] {
    if let Some(Selector::Names(names)) = timed.fault.selector() { names } else { &[] }
}

fn find(scenario: &Scenario, kind: Kind) -> Option<TimedFault> {
    schedule(scenario).into_iter().find(|timed| timed.fault.kind() == kind)
}

/// The clock of a run of several rounds, which ends with the round of its violation.
fn clock(scenario: &Scenario, violation: Option<Duration>) -> Option<ScheduleClock> {
    let rounds = scenario.rounds();
    let violation = violation.filter(|at| rounds.count() > 1 && *at < scenario.duration)?;
    let mut events = Vec::new();
    for round in 0..=rounds.containing(violation) {
        let time = Time(rounds.start(round).as_nanos() as u64);
        events.push(Event { time, kind: EventKind::Phase { phase: Phase::Main } });
    }
    Some(ScheduleClock::new(&events, rounds))
}

/// The original scenario, the shrunk one and all runs in between.
fn shrink(faults: &str, class: Class, fails: fn(&Scenario) -> Option<Duration>) -> (Scenario, Scenario, Vec<Scenario>) {
    reduce(&format!("faults: [{faults}]"), class, fails, |shrinker, run| shrinker.shrink(run))
}

/// The same for a scenario with these further `keys`, and any steps of the shrinker.
fn reduce(
    keys: &str,
    class: Class,
    fails: fn(&Scenario) -> Option<Duration>,
    steps: fn(&Shrinker<'_>, &mut ShrunkRun),
) -> (Scenario, Scenario, Vec<Scenario>) {
    let engine = &Engine::new(Registry::standard());
    let plugins = &plugins();
    let load = "workload: {kind: register, rate: 200, concurrency: 8}, duration: 40s, seed: 1";
    let yaml = format!("{{target: {{kind: paxos, nodes: 5}}, {load}, {keys}}}");
    let original = Scenario::parse(&yaml, "t", &[], plugins).unwrap();
    let runner = &FakeSimulator { class, fails, executed: Mutex::default() };
    let landmarks = &|scenario: &Scenario, _: &RunOutcome| Landmarks {
        clock: clock(scenario, fails(scenario)),
        faults: Default::default(),
        violation: fails(scenario).filter(|at| *at < scenario.duration),
        starts: schedule(scenario).iter().map(|timed| (timed.number, start(timed))).collect(),
        elections: vec![ELECTION],
        max_affected: Some(schedule(scenario).iter().map(|timed| victims(timed).len()).max().unwrap_or(0)),
    };
    let trials = &Trials { engine, runner, journal: &Mutex::default(), jobs: 1, notify: &|_| {} };
    let mut shrunk = ShrunkRun::new(original.clone(), runner.outcome(&original));
    let anomaly = &shrunk.outcome.failed[0].anomaly();
    let shrinker = Shrinker {
        trials,
        plugins,
        anomaly,
        written: &original.target,
        landmarks,
        tries: 3,
        began: Instant::now(),
        time: Duration::MAX,
    };
    steps(&shrinker, &mut shrunk);
    assert!(shrunk.complete && shrunk.scenario.can_be_written());
    (original, shrunk.scenario, runner.executed.lock().unwrap().clone())
}

const DENSE: &str = "{at: 1s, duration: 100ms, pause: n1, times: 9, every: 1s}, {at: 9500ms, duration: 2s, kill: n5}, \
                     {at: 12s, duration: 100ms, pause: n2, times: 20, every: 1s}";

#[test]
fn the_end_is_cut_first_and_then_every_dimension_shrinks() {
    let (original, shrunk, runs) = shrink(DENSE, Class::Bug, |scenario| {
        let at = find(scenario, Kind::Kill)?.at + Duration::from_secs(1);
        (scenario.workload.concurrency() >= 2 && scenario.workload.rate()? >= 5.0 && at < scenario.duration)
            .then_some(at)
    });
    let cut = &runs[0];
    assert_eq!((cut.duration.as_millis(), cut.seed, &cut.workload), (10_700, original.seed, &original.workload));
    assert_eq!((schedule(cut).len(), &schedule(cut)[..9]), (10, &schedule(&original)[..9]));
    assert!(runs[1].workload.rate() < original.workload.rate());
    assert_eq!((schedule(&runs[2]).len(), runs[2].duration.as_millis()), (1, 1_400));
    assert_eq!((schedule(&shrunk).len(), shrunk.duration.as_millis(), shrunk.target.nodes()), (1, 1_400, 3));
    assert_eq!(victims(&schedule(&shrunk)[0]), ["n3"]);
    let workload = &shrunk.workload;
    assert_eq!((shrunk.clients, workload.concurrency(), workload.keys(), workload.rate()), (1, 2, 1, Some(5.0)));
    assert!(runs.len() <= 30, "{}", runs.len());
}

#[test]
fn a_violation_without_a_time_is_cut_by_bisection() {
    let (_, _, runs) = shrink(DENSE, Class::Bug, |scenario| find(scenario, Kind::Kill).map(|_| Duration::MAX));
    let lengths: Vec<usize> = runs.iter().take(5).map(|run| schedule(run).len()).collect();
    assert_eq!(lengths, [15, 7, 11, 9, 10]);
}

#[test]
fn a_failure_to_recover_keeps_its_nodes_and_its_time_to_recover() {
    let (original, shrunk, _) =
        shrink(DENSE, Class::Unavailable, |scenario| find(scenario, Kind::Kill).map(|_| Duration::MAX));
    let quiet = |scenario: &Scenario| scenario.duration - schedule(scenario).last().unwrap().end();
    assert_eq!((schedule(&shrunk).len(), quiet(&shrunk), shrunk.target.nodes()), (1, quiet(&original), 5));
}

#[test]
fn a_minority_of_victims_stays_a_minority() {
    let fails = |scenario: &Scenario| find(scenario, Kind::Kill).map(|timed| timed.end());
    assert_eq!(shrink("{at: 1s, duration: 1s, kill: [n1, n2]}", Class::Bug, fails).1.target.nodes(), 5);
    assert_eq!(shrink("{at: 1s, duration: 1s, kill: n2}", Class::Bug, fails).1.target.nodes(), 3);
}

#[test]
fn a_fault_that_depends_on_an_election_gets_a_trigger() {
    let faults = "{at: 5s, duration: 1s, kill: n1}, {at: 5500ms, duration: 100ms, pause: n2}";
    let (_, shrunk, _) = shrink(faults, Class::Bug, |scenario| {
        let kill = find(scenario, Kind::Kill)?;
        (kill.when.is_some() || find(scenario, Kind::Pause).is_some()).then_some(start(&kill) + kill.duration)
    });
    let [kill] = &schedule(&shrunk)[..] else { panic!("{}", shrunk.to_yaml()) };
    assert!(matches!(kill.when, Some(Trigger::Becomes { nth: 1, .. })) && kill.at.as_millis() == 10, "{kill:?}");
}

#[test]
fn a_run_that_needs_luck_gets_many_seeds_with_its_last_fault() {
    let (_, shrunk, _) = shrink(DENSE, Class::Bug, |scenario| {
        let is_first_run = scenario.seed == Some(1) && schedule(scenario).len() >= 10;
        let at = find(scenario, Kind::Kill)?.at + Duration::from_millis(500);
        (is_first_run || scenario.seed == Some(15)).then_some(at)
    });
    assert_eq!((schedule(&shrunk).len(), shrunk.seed), (1, Some(15)));
}

#[test]
fn a_run_that_needs_no_luck_gets_no_further_seeds() {
    let (_, shrunk, runs) = shrink(DENSE, Class::Bug, |scenario| {
        let pauses = schedule(scenario).iter().filter(|timed| timed.fault.kind() == Kind::Pause).count();
        find(scenario, Kind::Kill).filter(|_| pauses >= 5).map(|timed| timed.end())
    });
    assert_eq!(schedule(&shrunk).len(), 6);
    assert_eq!(runs.iter().filter_map(|run| run.seed).max(), Some(3));
}

#[test]
fn a_run_with_fewer_rounds_may_fail_before_its_last_one() {
    let fails = |scenario: &Scenario| match scenario.rounds().count() {
        8 => Some(Duration::from_secs(36)),
        3..8 => Some(Duration::from_secs(11)),
        _ => None,
    };
    let (_, shrunk, _) = reduce("limits: {round: 5s}", Class::Bug, fails, |shrinker, run| shrinker.shrink(run));
    assert_eq!(shrunk.rounds().count(), 3);
}

/// The original and the hardened scenario of a bug that needs a kill. Without a pause, only the first seed fails.
fn harden_fragile_kill(keys: &str) -> (Scenario, Scenario) {
    let fails = |scenario: &Scenario| {
        find(scenario, Kind::Kill)?;
        (scenario.seed == Some(1) || find(scenario, Kind::Pause).is_some()).then_some(Duration::MAX)
    };
    let (original, robust, _) = reduce(keys, Class::Bug, fails, |shrinker, run| {
        let original = ShrunkRun::new(run.scenario.clone(), run.outcome.clone());
        shrinker.shrink(run);
        assert_eq!(schedule(&run.scenario).len(), 1);
        assert_eq!(shrinker.harden(run, Some(&original), 4).map(|rate| (rate.shown, rate.runs)), Some((4, 4)));
    });
    (original, robust)
}

#[test]
fn a_single_try_allows_no_other_seeds() {
    let fails =
        |scenario: &Scenario| (scenario.seed == Some(1) && schedule(scenario).len() >= 10).then_some(Duration::MAX);
    let (_, _, runs) = reduce(&format!("faults: [{DENSE}]"), Class::Bug, fails, |shrinker, run| {
        Shrinker { tries: 1, ..*shrinker }.shrink(run);
    });
    assert_eq!(runs.iter().filter_map(|run| run.seed).max(), Some(1));
}

#[test]
fn a_fragile_run_gets_back_the_faults_of_only_one_round() {
    let keys = "limits: {round: 10s}, faults: [{at: 1s, duration: 1s, pause: n1, times: 4, every: 10s}, \
                {at: 3s, duration: 1s, kill: n2, times: 4, every: 10s}]";
    let (original, robust) = harden_fragile_kill(keys);
    assert_eq!((schedule(&original).len(), schedule(&robust).len(), robust.rounds().count()), (8, 2, 1));
}

#[test]
fn a_fragile_run_gets_back_only_the_faults_that_make_it_reliable() {
    let keys = "faults: [{at: 1s, duration: 100ms, partition: halves, times: 6, every: 500ms}, \
                {at: 5s, duration: 1s, pause: n1}, {at: 7s, duration: 1s, kill: n2}]";
    let (original, robust) = harden_fragile_kill(keys);
    assert_eq!((schedule(&original).len(), schedule(&robust).len()), (8, 2));
}

#[test]
fn a_run_that_fails_with_a_third_of_the_seeds_gets_no_faults_back() {
    let keys = "faults: [{at: 5s, duration: 1s, pause: n1}, {at: 7s, duration: 1s, kill: n2}]";
    let fails = |scenario: &Scenario| {
        find(scenario, Kind::Kill)?;
        (scenario.seed? % 3 == 1 || find(scenario, Kind::Pause).is_some()).then_some(Duration::MAX)
    };
    let (_, robust, _) = reduce(keys, Class::Bug, fails, |shrinker, run| {
        let original = ShrunkRun::new(run.scenario.clone(), run.outcome.clone());
        shrinker.shrink(run);
        let rate = shrinker.harden(run, Some(&original), 8).unwrap();
        assert!(rate.shown == 8 && rate.runs > 16, "{rate}");
    });
    assert_eq!(schedule(&robust).len(), 1);
}
