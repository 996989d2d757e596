//! Tests the classes of events, the order in which they are tried, and the limits that a chain keeps.

use std::collections::{BTreeMap, BTreeSet};

use duress_core::plugin::PluginCatalog;
use duress_fault::{DiskCall, Fault, FaultTransition, Grudge, ProgramEvent, Selector, Trigger};

use super::*;

const FAILOVER: Duration = Duration::from_millis(500);
const TIME: Duration = Duration::from_secs(8);

fn parse(text: &str) -> Scenario {
    let workloads = duress_standard_workloads::definitions();
    let checkers = duress_catalog::definitions();
    let plugins = PluginCatalog { targets: duress_kv::target::TARGETS, workloads, checkers };
    Scenario::parse(text, "test", &[], &plugins).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

fn writer(faults: &str) -> (Scenario, ScriptWriter) {
    let scenario = parse(&format!("{{target: paxos, duration: {TIME:?}, faults: {faults}}}"));
    // Rotations have fixed times, and a fault at a rare event may overlap any other.
    let writer =
        ScriptWriter::new(&scenario, true, Tuning::PROGRAMS.with("rotation_share=0,rare_share=0").unwrap()).unwrap();
    (scenario, writer)
}

fn input(seed: u64) -> ScriptInput {
    ScriptInput { seed: Seed(seed), failover: FAILOVER, time: TIME, strikes_startup: false }
}

/// The model of a run that syncs each of these files all the time, and logs a line while it starts.
fn knowing(files: &[&str]) -> EventModel {
    let classes: Vec<_> = files.iter().flat_map(|file| EventClass::disk(DiskCall::Sync, file, None)).collect();
    let events = (0..400).map(|step| (TIME / 400 * step, classes[step as usize % classes.len()].clone())).collect();
    let mut model = EventModel::default();
    let startup = Vec::from_iter(EventClass::log("starting"));
    model.learn(&ObservedRound { duration: TIME, startup, events, ..ObservedRound::default() });
    model
}

/// For each fault, the earlier ones that have certainly ended when it starts.
fn certainly_ended(faults: &[TimedFault]) -> Vec<BTreeSet<u64>> {
    let mut ended: Vec<BTreeSet<u64>> = Vec::new();
    for timed in faults {
        let (awaited, transition) = timed.when.as_ref().and_then(Trigger::awaited).unzip();
        let inherited = awaited.into_iter().flatten().flat_map(|number| ended[*number as usize - 1].clone());
        let own = awaited.filter(|_| transition == Some(FaultTransition::Ends)).into_iter().flatten().copied();
        ended.push(inherited.chain(own).collect());
    }
    ended
}

#[test]
fn classes_ignore_numbers_and_survive_their_triggers() {
    assert_eq!(
        EventClass::log("12:01 8e9e05c5 resync from 10.0.0.1"),
        EventClass::log("12:07:30 f7ad resync from 10.0.0.22")
    );
    assert_ne!(EventClass::log("12:01 resync from 10.0.0.1"), EventClass::log("12:01 connection lost"));
    let [before, after] = EventClass::disk(DiskCall::Rename, "00af-[x].snap.tmp7", None);
    assert_eq!(after.to_string(), "has renamed a file to `*-*.snap.*`");
    let classes = [before, after, EventClass::log("sent 3 (of 4) snapshots").unwrap(), EventClass::Code("f".into())];
    for class in &classes {
        let trigger = class.trigger(None, 1).unwrap();
        assert_eq!(Vec::from_iter(classes.iter().filter(|other| other.is_awaited_by(&trigger))), [class]);
    }
    for size in 1..10_000 {
        let class = EventClass::message((40_000, 2380), size as usize);
        let trigger = class.trigger(None, 1).unwrap();
        let Trigger::Program { event: ProgramEvent::Message { bytes, .. }, .. } = &trigger else { panic!("{trigger}") };
        assert!((bytes.0..=bytes.1).contains(&size) && class.is_awaited_by(&trigger), "{size}: {trigger}");
    }
}

#[test]
fn every_pair_of_a_kind_and_a_class_is_tried_equally_often() {
    let (scenario, writer) = writer("[partition, kill, power-loss]");
    let mut model = knowing(&["a.wal", "b.wal", "meta"]);
    let mut tries = BTreeMap::<_, u32>::new();
    let mut at_startup = 0;
    for seed in 0..200 {
        let faults = writer.script(&mut model, input(seed), 1).0;
        let script = Scenario { faults: Faults::Scripted(faults.clone()), ..scenario.clone() };
        assert!(faults.is_empty() || parse(&script.to_yaml()).faults == script.faults, "{}", script.to_yaml());
        for timed in faults.iter().filter(|timed| timed.fault.kind() == Kind::Kill) {
            match model.awaited(timed).cloned() {
                Some(class @ EventClass::Disk(..)) => *tries.entry(class).or_default() += 1,
                Some(EventClass::Log(_)) => at_startup += 1,
                _ => {}
            }
        }
    }
    // The last fault of a run may find no room.
    let min = tries.values().min().unwrap();
    let max = tries.values().max().unwrap();
    assert!(tries.len() == 6 && *min > 5 && max - min <= 2 && at_startup > 0, "{tries:?} {at_startup}");
}

#[test]
fn faults_that_the_plan_keeps_apart_never_overlap() {
    let (_, writer) = writer("{kinds: [partition, power-loss, kill, pause, sync-lies, loss], kill: [one]}");
    let mut model = knowing(&["a.wal"]);
    let mut seen = BTreeSet::new();
    for seed in 0..500 {
        let faults = writer.script(&mut model, input(seed), 1).0;
        let ended = certainly_ended(&faults);
        for (later, earlier) in (0..faults.len()).flat_map(|later| (0..later).map(move |earlier| (later, earlier))) {
            let kinds = [earlier, later].map(|index| faults[index].fault.kind());
            let must_be_apart = kinds == [Kind::Pause; 2]
                || kinds.iter().all(|kind| matches!(kind, Kind::Kill | Kind::Loss))
                || (kinds.contains(&Kind::SyncLies)
                    && !kinds.contains(&Kind::Delay)
                    && !kinds.contains(&Kind::SlowDisk));
            assert!(!must_be_apart || ended[later].contains(&faults[earlier].number), "seed {seed}: {faults:#?}");
            seen.extend(must_be_apart.then_some(kinds));
        }
    }
    assert!(seen.len() > 12, "{seen:?}");
}

#[test]
fn coverage_counts_faults_that_hit_the_node_of_their_event_at_once() {
    let [before, after] = EventClass::disk(DiskCall::Sync, "7.wal", None);
    let fault = |number, class: &EventClass, delay| TimedFault {
        when: class.trigger(None, 1),
        ..TimedFault::new(number, Duration::from_millis(delay), FAILOVER, Fault::kill(Selector::TriggerNode))
    };
    let faults = vec![fault(1, &before, 0), fault(2, &after, 5), fault(3, &after, 0)];
    let startup = vec![before, after];
    let hits = [1, 2].into();
    let round = ObservedRound { duration: TIME, faults, startup, hits, ..ObservedRound::default() };
    let lines = EventModel::default().learn(&round).lines();
    let lines: Vec<String> = lines.iter().map(|(label, text)| format!("{label}: {text}")).collect();
    assert_eq!(lines, ["Faults at disk operations: at 1 of 2 (kill at 1)", "No fault when a node: has synced `*.wal`"]);
}

#[test]
fn tuning_refuses_what_it_would_ignore() {
    assert_eq!(Tuning::PROGRAMS.with("rare_share=0").map(|tuning| tuning.rare_share), Ok(0.0));
    assert!(
        ["rare_shar=0", "rare_share", "follow_share=2", "max_rest=NaN"]
            .iter()
            .all(|text| Tuning::PROGRAMS.with(text).is_err())
    );
}

#[test]
fn an_event_is_not_attributed_to_the_calm_before_its_fault() {
    let crash = Fault::kill(Selector::Leader);
    let second = Duration::from_secs(1);
    let election = EventClass::Role(duress_fault::TriggerRole::Leader);
    let spans = [(1, Span { start: second, end: Some(2 * second) })].into();
    let events = vec![(second + FAILOVER, election)];
    let mut model = EventModel::default();
    let faults = vec![TimedFault::new(1, second, second, crash.clone())];
    model.learn(&ObservedRound { duration: TIME, faults, spans, events, ..ObservedRound::default() });
    let waits = |situation| Vec::from_iter(model.expected(situation, 0.01, second).iter().map(|one| one.wait));
    assert_eq!(waits(observed::Situation::after(&crash, FaultTransition::Starts)), [FAILOVER]);
    assert_eq!(waits(observed::Situation::Calm), []);
}

#[test]
fn rotations_always_cut_off_a_minority_and_restart_only_nodes_of_both_quorums() {
    let scenario = parse(&format!("{{target: paxos, duration: {TIME:?}, faults: [partition, kill]}}"));
    let tuning = Tuning::PROGRAMS.with("rotation_share=1,isolate_leader_share=0,background_share=0").unwrap();
    let writer = ScriptWriter::new(&scenario, true, tuning).unwrap();
    let names =
        |selector: &Selector| if let Selector::Names(names) = selector { names.clone() } else { panic!("{selector}") };
    let minority = |timed: &TimedFault| match timed.fault.grudge() {
        Some(Grudge::Between { groups, .. }) => names(&groups[0].0),
        other => panic!("{other:?}"),
    };
    for seed in 0..50 {
        let faults = writer.script(&mut EventModel::default(), input(seed), 1).0;
        let (cuts, kills): (Vec<_>, Vec<_>) = faults.iter().partition(|timed| timed.fault.kind() == Kind::Partition);
        assert!(cuts.len() > 2 && kills.len() == cuts.len() - 1, "{faults:#?}");
        for (pair, kill) in cuts.windows(2).zip(kills) {
            let parts = [minority(pair[0]), minority(pair[1]), names(kill.fault.selector().unwrap())];
            assert_eq!(parts.each_ref().map(Vec::len), [2, 2, 1]);
            assert_eq!(BTreeSet::from_iter(parts.concat()).len(), 5, "{parts:?}");
            assert!(pair[1].at < pair[0].end() && kill.at == pair[1].at);
        }
    }
}

#[test]
fn the_rounds_of_a_script_are_independent_and_survive_a_scenario_file() {
    let (scenario, writer) = writer("[partition, kill, power-loss]");
    let mut model = knowing(&["a.wal"]);
    for seed in 0..30 {
        let (faults, rounds) = writer.script(&mut model, ScriptInput { strikes_startup: true, ..input(seed) }, 5);
        assert_eq!((rounds.count(), rounds.length), (5, TIME));
        let mut script =
            Scenario { faults: Faults::Scripted(faults.clone()), duration: rounds.total, ..scenario.clone() };
        script.limits.round = Some(TIME);
        assert_eq!(parse(&script.to_yaml()).faults, script.faults);
        // No trigger loses a fault of another round.
        let split = rounds.split(&faults);
        assert_eq!(rounds.join(split.clone()), faults);
        let at_startup =
            |faults: &[TimedFault]| faults.iter().filter(|one| matches!(one.when, Some(Trigger::Logs { .. }))).count();
        assert_eq!(Vec::from_iter(split.iter().map(|faults| at_startup(faults))), [1, 0, 0, 0, 0]);
        assert!(split.iter().all(|faults| !faults.is_empty()), "{split:#?}");
    }
}

#[test]
fn each_rare_event_gets_a_fault_that_waits_for_a_whole_round() {
    let scenario = parse(&format!("{{target: paxos, duration: {TIME:?}, faults: [partition, kill]}}"));
    let writer = ScriptWriter::new(&scenario, true, Tuning::PROGRAMS.with("rare_share=1").unwrap()).unwrap();
    let mut model = knowing(&["a.wal"]);
    let rare = EventClass::disk(DiskCall::Rename, "7.snap", None);
    let events = rare.iter().map(|class| (TIME / 2, class.clone())).collect();
    model.learn(&ObservedRound { duration: TIME, events, ..ObservedRound::default() });
    let mut awaited = Vec::new();
    for seed in 0..2 {
        let (faults, _) = writer.script(&mut model, input(seed), 1);
        let last = faults.last().unwrap();
        assert_eq!(
            (last.fault.kind(), last.fixed_time(), last.has_timeout()),
            (Kind::Kill, Some(Duration::ZERO), false)
        );
        awaited.extend(model.awaited(last).cloned());
    }
    awaited.sort();
    assert_eq!(awaited, rare);
}
