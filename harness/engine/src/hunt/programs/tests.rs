//! Tests the shrinker and the variations of a scenario against functions that stand in for clusters.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use duress_checker_api::Report;
use duress_core::history::{FaultEvent, Stage};
use duress_core::plugin::PluginCatalog;
use duress_fault::{Fault, Kind, Selector};
use duress_hunt::Tuning;
use duress_hunt::aiming::EventModel;
use duress_hunt::guided::CaseFormat;
use duress_hunt::{Anomaly, Origin, Purpose};
use duress_scenario::Scenario;

use super::journal::Journal;
use super::landmarks::Landmarks;
use super::nearby::Neighbourhood;
use super::outcome::RunOutcome;
use super::pin::{Injection, pinned, schedule};
use super::shrink::{Shrinker, ShrunkRun};
use super::swarm::Swarm;
use super::trials::{IsOverdue, Runner, Trials};
use crate::{Engine, Registry};

pub(super) fn plugins() -> PluginCatalog<'static> {
    PluginCatalog {
        targets: duress_kv::target::TARGETS,
        workloads: duress_standard_workloads::definitions(),
        checkers: duress_catalog::definitions(),
    }
}

fn scenario(faults: &str) -> Scenario {
    Scenario::parse(&format!("{{target: paxos, seed: 1, duration: 40s, faults: {faults}}}"), "t", &[], &plugins())
        .unwrap()
}

fn kinds(scenario: &Scenario) -> BTreeSet<Kind> {
    schedule(scenario).iter().map(|timed| timed.fault.kind()).collect()
}

fn outcome(result: &str) -> RunOutcome {
    let report = if result == "valid" {
        Report::valid("set", "")
    } else {
        Report::invalid("set", "").with_signature(result.into())
    };
    RunOutcome::new(&duress_checker_api::decide(&[], vec![report]), &[])
}

/// Maps a scenario, and the number of its earlier runs, to an argument of [`outcome`].
type Behaviour = fn(&Scenario, usize) -> &'static str;

struct FakeCluster {
    behaviour: Behaviour,
    executed: Mutex<Vec<Scenario>>,
    /// The number of runs until an interruption.
    limit: AtomicUsize,
    journal: Mutex<Journal>,
}

impl Runner for FakeCluster {
    fn admit(&self, wanted: &dyn Fn() -> bool, work: &mut dyn FnMut()) {
        wanted().then(work);
    }

    fn execute(&self, scenario: &Scenario, _: Purpose, _: IsOverdue<'_>) -> Option<RunOutcome> {
        let mut executed = self.executed.lock().unwrap();
        (executed.len() < self.limit.load(Ordering::SeqCst)).then(|| {
            let earlier = executed.iter().filter(|other| *other == scenario).count();
            executed.push(scenario.clone());
            outcome((self.behaviour)(scenario, earlier))
        })
    }
}

impl FakeCluster {
    fn new(behaviour: Behaviour) -> FakeCluster {
        FakeCluster { behaviour, executed: Mutex::default(), limit: 1000.into(), journal: Mutex::default() }
    }

    fn runs(&self) -> usize {
        self.executed.lock().unwrap().len()
    }

    /// The shrunk schedule, and the numbers of reruns that fail and that ran.
    fn shrink(&self, tries: usize) -> (ShrunkRun, (usize, usize)) {
        let engine = &Engine::new(Registry::standard());
        let plugins = &plugins();
        let trials = &Trials { engine, runner: self, journal: &self.journal, jobs: 1, notify: &|_| {} };
        let anomaly = &Anomaly { checker: "set".into(), signature: "lost".into() };
        let landmarks = &|_: &Scenario, _: &RunOutcome| Landmarks::default();
        let written = &scenario("none").target;
        let shrinker = Shrinker {
            trials,
            plugins,
            anomaly,
            written,
            landmarks,
            tries,
            began: Instant::now(),
            time: Duration::MAX,
        };
        let mut shrunk = ShrunkRun::new(scenario("[partition, kill, pause, delay]"), outcome("lost"));
        shrinker.shrink(&mut shrunk);
        let reruns = shrinker.confirm(&shrunk.scenario, 9);
        (shrunk, (reruns.iter().filter(|rerun| rerun.showing(anomaly).is_some()).count(), reruns.len()))
    }
}

#[test]
fn rounds_keep_the_limits_of_the_plan_and_survive_a_corpus_file() {
    let plugins = &plugins();
    let real =
        Swarm::new(&scenario("{kinds: [kill, pause, partition], interval: 5s, duration: 3s}"), &[], plugins).unwrap();
    for swarm in [real, simulated("{kinds: [partition, kill], keep_majority: true}")] {
        let format = CaseFormat::new(&swarm.base, None);
        let mut counted = 0;
        for seed in 0..20 {
            // A burst of load rules out rounds.
            let Some(recipe) = swarm.informed(seed, None, &mut EventModel::default(), &|_| 4, false) else { continue };
            let recipes = vec![Arc::new(recipe)];
            assert_eq!(format.read(&format.write(&recipes), 1).unwrap(), (recipes.clone(), 0));
            let single = swarm.draw(seed, plugins);
            let long = swarm.scenario(&Origin::Derived(recipes[0].clone()), plugins);
            assert_eq!(
                (&long.faults, long.limits.round, long.duration),
                (&single.faults, Some(single.duration), single.duration * 4)
            );
            assert!(schedule(&long).windows(2).all(|pair| pair[0].end() <= pair[1].at), "{}", long.to_yaml());
            let rounds = long.rounds().split(&schedule(&long));
            assert!(rounds.iter().all(|faults| faults.last().is_some_and(|last| last.end() <= single.duration)));
            counted += 1;
        }
        assert!(counted >= 10, "{counted}");
    }
}

fn simulated(faults: &str) -> Swarm {
    let mut scenario = scenario(faults);
    scenario.workload.set_rate(Some(400.0));
    Swarm::new(&scenario, &[], &plugins()).unwrap().simulated(None, Tuning::PROGRAMS)
}

#[test]
fn simulated_runs_are_light_and_dense_within_the_plan() {
    let swarm = simulated("[partition, kill, power-loss]");
    let runs: Vec<Scenario> = (0..40).map(|seed| swarm.draw(seed, &plugins())).collect();
    let share = |test: &dyn Fn(&Scenario) -> bool| runs.iter().filter(|run| test(run)).count() * 100 / runs.len();
    assert_eq!(share(&|run| run.workload.rate() <= Some(50.0) && run.duration < Duration::from_secs(30)), 100);
    assert_eq!(share(&|run| kinds(run).iter().all(|kind| swarm.kinds().contains(kind))), 100);
    assert!(share(&|run| schedule(run).iter().any(|timed| timed.when.is_some())) > 25);
    assert_eq!(swarm.rejected.get(), None);
    assert!((5..50).contains(&share(&|run| !run.steps.is_empty())));
    assert!(!swarm.kinds().contains(&Kind::Pause));

    assert!(share(&|run| run.limits.heal.is_some()) > 0);
    let recovery = |run: &Scenario| Duration::from_secs(if run.limits.heal.is_some() { 40 } else { 20 });
    assert_eq!(share(&|run| run.limits.recovery == recovery(run)), 100);
    let mut strict = scenario("[partition, kill]");
    strict.limits.recovery = Duration::from_secs(7);
    let swarm = Swarm::new(&strict, &[], &plugins()).unwrap().simulated(None, Tuning::PROGRAMS);
    let limits: Vec<_> = (0..40).map(|seed| swarm.draw(seed, &plugins()).limits).collect();
    assert!(limits.iter().any(|limits| limits.heal.is_some()));
    assert!(limits.iter().all(|limits| limits.recovery == strict.limits.recovery));
    let without_kills = simulated("[partition, pause]");
    assert!((0..20).all(|seed| without_kills.draw(seed, &plugins()).limits.heal.is_none()));

    for limited in ["{kinds: [partition, kill], keep_majority: true}", "{kinds: [kill], kill: [one]}"] {
        let swarm = simulated(limited);
        for faults in (0..20).map(|seed| schedule(&swarm.draw(seed, &plugins()))) {
            assert!(!faults.is_empty() && faults.iter().all(|timed| timed.when.is_none()));
            assert!(faults.windows(2).all(|pair| pair[0].end() <= pair[1].at), "{faults:?}");
        }
    }
}

#[test]
fn most_simulated_runs_have_one_of_several_workloads() {
    let labels = |more: &str| {
        let text = format!("{{target: paxos, seed: 1, faults: [kill], workload: [register, set]{more}}}");
        let scenario = Scenario::parse(&text, "t", &[], &plugins()).unwrap();
        let swarm = Swarm::new(&scenario, &[], &plugins()).unwrap().simulated(None, Tuning::PROGRAMS);
        (0..30).map(|seed| swarm.draw(seed, &plugins()).workload.label()).collect::<BTreeSet<_>>()
    };
    assert_eq!(Vec::from_iter(labels("")), ["register", "register+set", "set"]);
    assert_eq!(Vec::from_iter(labels(", checkers: [lost-writes]")), ["register+set"]);
}

/// Loses data in every third run with a kill and a pause. A kill alone causes another anomaly.
fn flaky(scenario: &Scenario, earlier: usize) -> &'static str {
    match [Kind::Kill, Kind::Pause].map(|kind| kinds(scenario).contains(&kind)) {
        [true, true] if earlier % 3 == 2 => "lost",
        [true, false] => "stale",
        _ => "valid",
    }
}

#[test]
fn a_flaky_failure_shrinks_only_with_enough_tries() {
    let (shrunk, rate) = FakeCluster::new(flaky).shrink(3);
    assert_eq!((schedule(&shrunk.scenario).len(), shrunk.complete, rate), (2, true, (3, 9)));
    assert_eq!(kinds(&shrunk.scenario), [Kind::Kill, Kind::Pause].into());
    assert_eq!(schedule(&FakeCluster::new(flaky).shrink(2).0.scenario).len(), 8);
}

#[test]
fn a_failure_that_needs_no_fault_keeps_none() {
    let (shrunk, rate) = FakeCluster::new(|_, _| "lost").shrink(3);
    assert_eq!((schedule(&shrunk.scenario).len(), shrunk.scenario.duration.as_secs(), rate), (0, 3, (9, 9)));
}

#[test]
fn resumed_shrinking_repeats_no_run() {
    let whole = FakeCluster::new(flaky);
    let resumed = FakeCluster::new(flaky);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "{\"trial\": torn").unwrap();
    let reopen = |limit| {
        drop(std::mem::take(&mut *resumed.journal.lock().unwrap()));
        *resumed.journal.lock().unwrap() = Journal::open(file.path()).unwrap();
        resumed.limit.store(limit, Ordering::SeqCst);
        resumed.shrink(3).0
    };
    assert!(!reopen(4).complete);
    assert!(Journal::open(file.path()).is_err(), "the journal is locked");
    assert_eq!(reopen(1000).scenario, whole.shrink(3).0.scenario);
    assert_eq!(resumed.runs(), whole.runs());
}

#[test]
fn seeds_draw_every_subset_of_the_kinds() {
    let subsets = |faults| {
        let swarm = Swarm::new(&scenario(faults), &["delay".into(), "pause".into()], &plugins()).unwrap();
        (0..60).map(|seed| kinds(&swarm.draw(seed, &plugins()))).collect::<BTreeSet<_>>()
    };
    assert_eq!(subsets("[kill]").len(), 7);
    let scripted = subsets("[{at: 1s, duration: 1s, kill: n1}]");
    assert!(scripted.len() == 3 && scripted.iter().all(|kinds| kinds.contains(&Kind::Kill)), "{scripted:?}");
}

#[test]
fn nearby_runs_vary_seeds_times_and_load_but_not_the_order_of_faults() {
    let mut repro = scenario("[{at: 1s, duration: 1s, kill: n1}, {at: 2030ms, duration: 1s, kill: n2}]");
    repro.workload.set_rate(Some(2.0));
    let runs = |checker: &str| -> Vec<Scenario> {
        let anomaly = Anomaly { checker: checker.into(), signature: String::new() };
        let nearby = Neighbourhood::new(&repro, &anomaly, &Default::default());
        (1..41).map(|number| nearby.run(number, &plugins())).collect()
    };
    let count = |runs: &[Scenario], is: &dyn Fn(&Scenario) -> bool| runs.iter().filter(|run| is(run)).count();
    let safety = runs("linearizable");
    let is_busier = |run: &Scenario| run.workload != repro.workload;
    assert_eq!([count(&safety, &|run| run.seed == repro.seed), count(&safety, &is_busier)], [0, 20]);
    assert!(count(&safety, &|run| run.faults != repro.faults) > 25);
    assert!(safety.iter().map(schedule).all(|faults| faults[0].end() < faults[1].at));
    assert_eq!(count(&runs("unavailable"), &is_busier), 0);
}

#[test]
fn random_victims_become_names_or_the_leader() {
    let n2 = Selector::Names(vec!["n2".into()]);
    for (selector, leader, expected) in [("one", "n2", &Selector::Leader), ("one", "n1", &n2), ("n2", "n2", &n2)] {
        let kind = "kill".into();
        let hosts = vec!["n2".into()];
        let event = FaultEvent { fault: 1, stage: Stage::Start, kind, what: String::new(), hosts, links: vec![] };
        let scenario = scenario(&format!("[{{at: 1s, duration: 1s, kill: {selector}}}]"));
        let faults = pinned(&scenario, &[Injection { event, leader: Some(leader.into()) }]);
        assert_eq!(faults[0].fault, Fault::kill(expected.clone()));
    }
}
