//! Tests of valid scenarios (examples, defaults, overrides and round trips), and that no input makes the parser panic
//! or hang.

use std::path::Path;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use duress_core::plugin::{PluginCatalog, Target};
use duress_core::seed::Seed;
use duress_fault::{
    ClockChange, Clocks, DelayDistribution, Effect, Fault, Grudge, HostFault, Kind, LinkFault, Selector, Share,
    TimedFault,
};
use duress_scenario::{Error, Faults, Heal, Options, Override, Scenario};
use proptest::prelude::*;

fn plugins() -> PluginCatalog<'static> {
    PluginCatalog {
        targets: duress_kv::target::TARGETS,
        workloads: duress_standard_workloads::definitions(),
        checkers: duress_catalog::definitions(),
    }
}

/// The plugins, including the additional targets that the examples use.
fn all_plugins() -> PluginCatalog<'static> {
    static TARGETS: LazyLock<Vec<&'static dyn Target>> = LazyLock::new(|| {
        duress_bundled::TARGETS
            .iter()
            .chain(duress_bundled_algorithms::TARGETS)
            .map(|adapter| adapter.target())
            .collect()
    });
    static WORKLOADS: LazyLock<Vec<&'static dyn duress_core::plugin::Workload>> = LazyLock::new(|| {
        let others = duress_textbook_workloads::failure_detection::WORKLOADS
            .iter()
            .map(|workload| *workload as &dyn duress_core::plugin::Workload);
        duress_standard_workloads::definitions().iter().copied().chain(others).collect()
    });
    PluginCatalog { targets: &TARGETS, workloads: &WORKLOADS, checkers: duress_catalog::definitions() }
}

fn parse(text: &str, file: &str, overrides: &[Override]) -> Result<Scenario, Error> {
    Scenario::parse(text, file, overrides, &plugins())
}

fn from_options(options: &Options) -> Result<Scenario, Error> {
    Scenario::from_options(options, &plugins())
}

fn examples() -> Vec<(String, String)> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../examples");
    let files = std::fs::read_dir(folder).expect("the examples exist");
    let paths = files.map(|file| file.expect("a readable folder").path());
    let paths = paths.filter(|path| path.extension().is_some_and(|extension| extension == "yaml"));
    let read = |path: std::path::PathBuf| {
        let text = std::fs::read_to_string(&path).expect("a readable file");
        (path.file_name().unwrap().to_string_lossy().into_owned(), text)
    };
    paths.map(read).collect()
}

fn set(assignments: &[&str]) -> Vec<Override> {
    assignments.iter().map(|one| Override::set(one).expect("an assignment")).collect()
}

fn example(name: &str, assignments: &[&str]) -> Scenario {
    let (_, text) = examples().into_iter().find(|(file, _)| file == name).expect("the example exists");
    parse(&text, name, &set(assignments)).unwrap_or_else(|error| panic!("{error}"))
}

fn refused(text: &str, assignments: &[&str]) -> String {
    parse(text, "test.yaml", &set(assignments)).expect_err("must be refused").to_string()
}

fn round_trip(scenario: &Scenario) {
    for yaml in [scenario.to_yaml(), scenario.to_editable_yaml()] {
        let again = Scenario::parse(&yaml, "resolved.yaml", &[], &all_plugins());
        assert_eq!(&again.unwrap_or_else(|error| panic!("{error}\n{yaml}")), scenario, "{yaml}");
    }
}

#[test]
fn examples_parse_and_round_trip() {
    let examples = examples();
    assert!(examples.len() >= 7);
    for (file, text) in examples {
        let scenario = Scenario::parse(&text, &file, &[], &all_plugins()).unwrap_or_else(|error| panic!("{error}"));
        assert_eq!(format!("{}.yaml", scenario.name), file);
        assert!(scenario.duration <= Duration::from_secs(15), "{file} is too long for a quick check");
        let none = scenario.schedule(Seed(1)).faults().is_empty();
        assert_eq!(none, text.contains("faults: none"), "{file} has no faults");
        round_trip(&scenario);
    }
}

#[test]
fn example_variants_parse() {
    let failover = |value| {
        let target = example("atc-split-brain.yaml", &[value]).target;
        (target.options().choice("failover"), target.nodes())
    };
    assert_eq!(failover("target.failover=timeout"), ("timeout", 2));
    assert_eq!(failover("target.failover=fenced"), ("fenced", 3));
    assert_eq!(failover("target.failover=vote"), ("vote", 3));
    let long = example("atc-split-brain.yaml", &["faults.0.duration=30s", "duration=45s"]);
    assert_eq!(long.schedule(Seed(1)).end(), Duration::from_secs(33));
    assert!(example("lock-pause.yaml", &["workload.fencing=true"]).workload.fencing());
    example("quorum-no-write-back.yaml", &["target.write_back=true"]);
    example("quorum-r1w1.yaml", &["target.read_quorum=2", "target.write_quorum=2"]);
    let local = example("paxos-partitions.yaml", &["target.reads=local"]);
    assert_eq!((local.target.kind(), local.target.options().choice("reads")), ("paxos", "local"));
}

#[test]
fn without_options_everything_has_a_default() {
    let scenario = from_options(&Options::default()).unwrap();
    assert_eq!(
        (scenario.name.as_str(), scenario.target.kind(), scenario.target.nodes()),
        ("paxos-register", "paxos", 5)
    );
    assert_eq!(
        (scenario.duration, scenario.clients, scenario.workload.concurrency()),
        (Duration::from_secs(30), 2, 10)
    );
    let kinds: std::collections::BTreeSet<_> =
        scenario.schedule(Seed(4)).faults().iter().map(|timed| timed.fault.kind()).collect();
    assert_eq!(kinds.len(), 3);
    round_trip(&scenario);
    for target in plugins().targets {
        round_trip(&Scenario::default_for(target.name(), &plugins()).unwrap());
    }
    let error = Scenario::default_for("raft", &plugins()).unwrap_err();
    assert_eq!((error.line, error.file.as_str()), (0, "--target raft"));
}

#[test]
fn options_override_their_keys() {
    let some = |text: &str| Some(text.to_string());
    let options = Options {
        target: some("quorum"),
        bug: some("tie-broken-by-arrival"),
        workload: some("set"),
        faults: some("partition,pause"),
        checkers: some("set-replicas"),
        duration: some("12s"),
        nodes: some("3"),
        concurrency: some("7"),
        rate: some("99.5"),
        seed: some("42"),
        set: vec!["target.write_back=false".into(), "clients=4".into()],
    };
    let scenario = from_options(&options).unwrap();
    assert_eq!((scenario.target.nodes(), scenario.clients, scenario.seed), (3, 4, Some(42)));
    let workload = &scenario.workload;
    assert_eq!((workload.kind(), workload.rate(), workload.concurrency()), ("set", Some(99.5), 7));
    let target = scenario.target.options();
    assert_eq!((target.flag("write_back"), target.integer("read_quorum")), (false, 2));
    assert!(matches!(&scenario.faults, Faults::Planned(plan) if plan.kinds == [Kind::Partition, Kind::Pause]));
    assert_eq!(scenario.target.bug().map(|bug| bug.name), Some("tie-broken-by-arrival"));
    round_trip(&scenario);
    let none = Options { faults: some("none"), ..Options::default() };
    assert_eq!(from_options(&none).unwrap().faults, Faults::None);
}

#[test]
fn setting_one_weight_leaves_the_others_alone() {
    let mix = |text: &str, assignment: &str| {
        let scenario = parse(text, "test.yaml", &set(&[assignment])).unwrap_or_else(|error| panic!("{error}"));
        scenario.workload.options.weights("mix").to_vec()
    };
    assert_eq!(mix("target: paxos\n", "workload.mix.read=0"), [0, 30, 20]);
    assert_eq!(mix("target: quorum\n", "workload.mix.read=0"), [0, 30, 0], "the target does not support cas");
    let file = "target: paxos\nworkload: {mix: {read: 90, write: 10}}\n";
    assert_eq!(mix(file, "workload.mix.write=5"), [90, 5, 0]);
    // An explicit map replaces all weights.
    assert_eq!(mix("target: paxos\n", "workload.mix={read: 7}"), [7, 0, 0]);
}

#[test]
fn rejects_list_root_regardless_of_overrides() {
    for assignments in [&[][..], &["duration=5s"]] {
        let error = refused("- target: paxos\n", assignments);
        assert!(error.contains("a scenario must be a map, not a list"), "{error}");
    }
}

#[test]
fn bugs_are_accepted_only_by_their_targets() {
    for bug in duress_kv::bugs::Bug::ALL {
        for target in plugins().targets {
            let options = Options { target: Some(target.name().into()), ..Options::default() };
            assert_eq!(from_options(&options).unwrap().target.bug(), None, "never by default");
            let planted = Options { bug: Some(bug.name().into()), ..options };
            let fits = bug.modes().iter().any(|mode| mode.name() == target.name());
            match from_options(&planted) {
                Ok(scenario) => {
                    assert!(fits, "{bug} in {}", target.name());
                    assert_eq!(scenario.target.bug().map(|planted| planted.name), Some(bug.name()));
                    assert!(scenario.can_be_written());
                    let cured = parse(&scenario.to_yaml(), "cured.yaml", &set(&["target.bug=none"])).unwrap();
                    assert_eq!(cured.target.bug(), None);
                }
                Err(error) => {
                    assert!(!fits, "{error}");
                    assert!(error.message.starts_with(&format!("{bug} is a bug of ")), "{error}");
                }
            }
        }
    }
}

#[test]
fn errors_name_the_invalid_option() {
    let text = "target: paxos\nfaults:\n  - {at: 1s, duration: 1s, kill: one}\n";
    for (assignment, expected) in [
        ("target.nodes=many", "--set target.nodes=many: target.nodes must be an integer from 1 to 9, not `many`"),
        ("target.fallover=vote", "--set target.fallover=vote: unknown key `fallover` in target (paxos)"),
        ("taget.nodes=3", "--set taget.nodes=3: unknown key `taget` in the scenario; did you mean `target`?"),
        ("faults.1.duration=3s", "--set faults.1.duration=3s: `faults` has no item `1`; the only valid index is 0"),
        ("faults.0.duration.x=3s", "--set faults.0.duration.x=3s: `faults.0.duration` is not a map or a list"),
        ("target..nodes=3", "--set target..nodes=3: `target..nodes` is not a valid key path"),
        ("target.nodes=[3", "--set target.nodes=[3: invalid YAML"),
    ] {
        let found = refused(text, &[assignment]);
        assert!(found.starts_with(expected), "{found}");
    }
    let error = Override::set("nodes").unwrap_err().to_string();
    assert!(error.starts_with("--set nodes: expected KEY=VALUE; for example"), "{error}");
    let rate = Options { workload: Some("lock".into()), rate: Some("5".into()), ..Options::default() };
    let error = from_options(&rate).unwrap_err().to_string();
    assert!(error.starts_with("--rate 5: the lock workload has no rate"), "{error}");
    let empty = Options { seed: Some(String::new()), ..Options::default() };
    assert!(from_options(&empty).is_err());
}

#[test]
fn faults_can_be_written_in_many_ways() {
    let faults = |text: &str| {
        let text = format!("target: paxos\nworkload: lock\nfaults: {text}\n");
        let scenario = parse(&text, "test.yaml", &[]).unwrap_or_else(|error| panic!("{error}"));
        round_trip(&scenario);
        scenario.faults
    };
    let one = |text: &str| match faults(&format!("[{{at: 1s, duration: 2s, {text}}}]")) {
        Faults::Scripted(timed) => timed[0].fault.clone(),
        other => panic!("not scripted: {other:?}"),
    };
    assert_eq!(faults("none"), Faults::None);
    assert_eq!(faults("[]"), Faults::None);
    assert!(matches!(faults("kill"), Faults::Planned(plan) if plan.kinds == [Kind::Kill]));
    assert_eq!(one("partition: halves"), Grudge::Halves.into());
    assert_eq!(one("kill: leader"), Fault::kill(Selector::Leader));
    assert_eq!(one("kill: n2"), Fault::kill(Selector::Names(vec!["n2".into()])));
    assert_eq!(one("pause: [c1, n5]"), Fault::pause(Selector::Names(vec!["c1".into(), "n5".into()])));
    assert_eq!(one("pause: holder"), Fault::pause(Selector::Holder));
    let delay =
        LinkFault::Delay { by: Duration::from_millis(5), jitter: Duration::ZERO, shape: DelayDistribution::Constant };
    let slow = Fault::links(Grudge::SingleLink, delay);
    assert_eq!(one("delay: {grudge: single-link, by: 5ms}"), slow);
    one("partition: {grudge: halves, clients: split}");
    one("partition: {links: [[c2, n1]], one_way: true}");
    assert_eq!(
        one("partition: {grudge: leader-alone, one_way: true}"),
        Grudge::OneWay(Grudge::LeaderAlone.into()).into()
    );
    one("partition: {grudge: halves, one_way: true, clients: split}");
    assert_eq!(one("partition: {grudge: halves, one_way: false}"), Grudge::Halves.into());
    let c1 = Selector::Names(vec!["c1".into()]);
    let groups = vec![(Selector::Leader, Selector::All), (c1, Selector::Names(vec!["n1".into()]))];
    assert_eq!(
        one("partition: {links: [{from: leader, to: all}, [c1, n1]], one_way: true}"),
        Grudge::Between { groups, one_way: true }.into()
    );
    faults("{kinds: [delay, kill], delay: 30ms, kill: [all, n1, [n2, n3]], clients: split}");
}

#[test]
fn disk_faults_take_files_and_a_share() {
    let parsed = |faults: &str| parse(&format!("target: paxos\nfaults: {faults}\n"), "test.yaml", &[]);
    let planned = parsed("{kinds: [sync-fails], sync-fails: [{files: 'wal/*', share: 5%}, {}]}").unwrap();
    round_trip(&planned);
    let Faults::Planned(plan) = &planned.faults else { panic!("not planned") };
    let describe = |effect| if let Effect::Hosts(fault) = effect { fault.to_string() } else { String::new() };
    let effects: Vec<String> = plan.effects(Kind::SyncFails).into_iter().map(describe).collect();
    assert_eq!(effects, ["sync-fails for 5% of calls on wal/*", "sync-fails"]);
    let scripted =
        |keys: &str| parsed(&format!("[{{at: 1s, duration: 1s, slow-disk: {{hosts: n1, by: 1s, {keys}}}}}]"));
    round_trip(&scripted("files: '*.snap'").unwrap());
    for keys in ["files: '[a'", "files: ../log", "files: /log", "share: 0%"] {
        assert!(scripted(keys).is_err(), "{keys}");
    }
}

/// Every kind can be scripted and planned, survives a round trip and has its parameters parsed correctly.
#[test]
fn every_fault_kind_round_trips() {
    for (kind, _) in Kind::ALL.iter().filter(|(kind, _)| !kind.is_admin()) {
        let planned = format!("target: paxos\nfaults: {{kinds: [{kind}]}}\n");
        let planned = parse(&planned, "test.yaml", &[]).unwrap_or_else(|error| panic!("{error}"));
        round_trip(&planned);
        let Faults::Planned(plan) = &planned.faults else { panic!("{kind}: not planned") };
        assert_eq!(plan.effects(*kind), kind.default_effects());
        for effect in kind.default_effects() {
            let fault = match effect {
                Effect::Admin(effect) => Fault::Admin { selector: Selector::One, effect },
                Effect::Links(action) => Fault::links(Grudge::Halves, action),
                Effect::Hosts(action) => Fault::Hosts { selector: Selector::Names(vec!["n1".into()]), effect: action },
            };
            let text = serde_yaml::to_string(&duress_scenario::fault_to_yaml(&fault)).unwrap();
            assert_eq!(planned.fault(&text, "test").unwrap_or_else(|error| panic!("{error}")), fault, "{text}");
        }
    }
    let paxos = parse("target: paxos\n", "test.yaml", &[]).unwrap();
    let fault = |text: &str| paxos.fault(text, "test").unwrap_or_else(|error| panic!("{error}"));
    let n1 = || Selector::Names(vec!["n1".into()]);
    let links = |action| Fault::links(Grudge::Halves, action);
    let clock = |clocks, change| Fault::Hosts { selector: n1(), effect: HostFault::Clock { clocks, change } };
    for (text, expected) in [
        ("loss: {grudge: halves, share: 0.5%}", links(LinkFault::Loss(Share::ppm(5_000)))),
        ("loss: {grudge: halves, share: 0.25}", links(LinkFault::Loss(Share::percent(25)))),
        ("bandwidth: {grudge: halves, rate: 64kbit}", links(LinkFault::Bandwidth { rate: 64_000 })),
        ("reset: halves", links(LinkFault::Reset)),
        (
            "memory: {hosts: n1, headroom: 8MB}",
            Fault::Hosts { selector: n1(), effect: HostFault::Memory { headroom: 8 << 20 } },
        ),
        (
            "power-loss: {hosts: n1, reorder: true, model: posix}",
            Fault::Hosts {
                selector: n1(),
                effect: HostFault::PowerLoss { torn: false, reorder: true, model: duress_fault::DiskModel::Posix },
            },
        ),
        ("power-loss: n1", Fault::Hosts { selector: n1(), effect: HostFault::power_loss(false) }),
        ("clock-jump: {hosts: n1, by: -500ms}", clock(Clocks::Wall, ClockChange::Jump(-500_000_000))),
        ("clock-rate: {hosts: n1, by: 2x, clocks: all}", clock(Clocks::All, ClockChange::Rate(1_000_000))),
        ("clock-rate: {hosts: n1, by: -200ppm}", clock(Clocks::Wall, ClockChange::Rate(-200))),
        ("clock-freeze: n1", clock(Clocks::Wall, ClockChange::Freeze)),
    ] {
        assert_eq!(fault(text), expected, "{text}");
    }
    for (text, complaint) in [
        ("loss: {grudge: halves}", "is missing `share`"),
        ("loss: {grudge: halves, share: 120%}", "from 0.0001% to 100%"),
        ("loss: halves", "must be a map such as"),
        ("slow: n1", "requires parameters"),
        ("slow: {hosts: n1, shares: 5%}", "unknown key `shares`"),
        ("clock-jump: {hosts: n1, by: -1s, clocks: all}", "never run backwards"),
        ("clock-rate: {hosts: n1, by: 5}", "a rate such as"),
        ("delay: {grudge: halves, by: 5ms, jitter: 9ms}", "must not exceed `by`"),
        ("delay: {grudge: halves, by: 5ms, shape: normal}", "needs `jitter`"),
        ("full-disk: c1", "applies only to nodes"),
        ("bandwidth: {grudge: halves, rate: 1}", "a bit rate"),
        ("{kill: n1, pause: n1}", "exactly one fault kind"),
    ] {
        let error = paxos.fault(text, "test").expect_err(text).to_string();
        assert!(error.contains(complaint), "{text}: {error}");
    }
}

/// Parses scripted faults and checks their round trip.
fn script(faults: &str) -> Vec<TimedFault> {
    let text = format!("target: paxos\nworkload: lock\nfaults:\n{faults}\n");
    let scenario = parse(&text, "test.yaml", &[]).unwrap_or_else(|error| panic!("{error}"));
    round_trip(&scenario);
    match scenario.faults {
        Faults::Scripted(faults) => faults,
        other => panic!("not scripted: {other:?}"),
    }
}

/// Describes the start condition of each fault in a script.
fn begins(faults: &str) -> Vec<String> {
    let describe = |timed: &TimedFault| match &timed.when {
        None => format!("at {:?}", timed.at),
        Some(trigger) if timed.at.is_zero() => trigger.to_string(),
        Some(trigger) => format!("{trigger} + {:?}", timed.at),
    };
    script(faults).iter().map(describe).collect()
}

#[test]
fn parses_role_triggers() {
    let becomes = |when: &str| begins(&format!("  - {{when: {when}, after: 300ms, duration: 1s, kill: leader}}"));
    assert_eq!(becomes("{node: n2, becomes: leader}"), ["when n2 becomes leader + 300ms"]);
    assert_eq!(becomes("{node: n2, becomes: leader, nth: 2}"), ["when n2 becomes leader for the 2nd time + 300ms"]);
    assert_eq!(becomes("{becomes: down}"), becomes("{node: any, becomes: down}"));
    assert_eq!(becomes("{becomes: follower}"), ["when any node becomes follower + 300ms"]);
    assert_eq!(becomes("{operations: 500}"), ["after 500 operations + 300ms"]);
    assert_eq!(
        begins("  - {when: {becomes: candidate}, times: 3, duration: 1s, pause: one}"),
        [
            "when any node becomes candidate",
            "when any node becomes candidate for the 2nd time",
            "when any node becomes candidate for the 3rd time",
        ]
    );
}

#[test]
fn triggers_may_reference_later_faults() {
    let found = begins(
        "  - {when: {ends: [cut, nap]}, after: 1s, duration: 1s, kill: all}
  - {name: cut, at: 1s, duration: 2s, partition: halves}
  - {name: nap, when: {starts: cut}, duration: 1s, pause: one}
  - {when: {ends: again}, duration: 1s, kill: one}
  - {name: again, at: 4s, every: 5s, times: 2, duration: 1s, kill: one}",
    );
    assert_eq!(
        found,
        [
            "when faults 2, 3 have ended + 1s",
            "at 1s",
            "when fault 2 starts",
            "when faults 5, 6 have ended",
            "at 4s",
            "at 9s"
        ]
    );
}

#[test]
fn expands_repeats() {
    assert_eq!(
        begins("  - {at: 1s, every: 5s, times: 4, duration: 1s, kill: one}"),
        ["at 1s", "at 6s", "at 11s", "at 16s"]
    );
    let found = begins("  - {when: {node: n1, becomes: leader}, every: 2s, times: 2, duration: 1s, kill: one}");
    assert_eq!(found, ["when n1 becomes leader", "when n1 becomes leader + 2s"]);
}

#[test]
fn blocks_run_in_sequence_and_in_parallel() {
    let found = begins(
        "  - at: 2s
    sequence:
      - {duration: 1s, kill: one}
      - after: 500ms
        parallel:
          - {duration: 1s, pause: n1}
          - {after: 100ms, duration: 2s, pause: n2}
      - sequence:
          - {duration: 1s, kill: n3}
          - {duration: 1s, kill: n4}
      - {duration: 1s, partition: halves}",
    );
    assert_eq!(
        found,
        [
            "at 2s",
            "when fault 1 ends + 500ms",
            "when fault 1 ends + 600ms",
            "when faults 2, 3 have ended",
            "when fault 4 ends",
            "when fault 5 ends",
        ]
    );
    let found = begins(
        "  - at: 2s
    every: 10s
    times: 2
    sequence:
      - {duration: 1s, kill: one}
      - {duration: 1s, pause: one}",
    );
    assert_eq!(found, ["at 2s", "when fault 1 ends", "at 12s", "when fault 3 ends"]);
}

#[test]
fn plans_have_weights_and_may_overlap() {
    let plan = |faults: &str| {
        let text = format!("target: paxos\nfaults: {faults}\n");
        let scenario = parse(&text, "test.yaml", &[]).unwrap_or_else(|error| panic!("{error}"));
        round_trip(&scenario);
        match scenario.faults {
            Faults::Planned(plan) => plan,
            other => panic!("not planned: {other:?}"),
        }
    };
    let weighted = plan("{kinds: {partition: 2, pause: 1, kill: 0}}");
    assert_eq!(weighted.kinds, [Kind::Partition, Kind::Partition, Kind::Pause]);
    let crowded = plan("{interval: 2s, duration: 5s, overlap: 3}");
    assert_eq!((crowded.overlap, crowded.duration), (3, Duration::from_secs(5)));
    let kept = plan("{keep_majority: true}");
    assert!(kept.kill.iter().chain(&kept.pause).all(|selector| selector.leaves_majority(5)));
    assert!(kept.grudges.iter().all(|grudge| grudge.leaves_majority(5)));
    assert!(plan("{grudges: [bare-majority, leader-minority]}").grudges.len() == 2);
}

#[test]
fn targets_report_their_quorum() {
    let quorum = |target: &str| {
        let text = format!("target: {target}\n");
        parse(&text, "test.yaml", &[]).unwrap_or_else(|error| panic!("{error}")).target.quorum()
    };
    assert_eq!(quorum("{kind: paxos, nodes: 5}"), Some(3));
    assert_eq!(quorum("{kind: paxos, nodes: 4}"), Some(3));
    assert_eq!(quorum("{kind: paxos, nodes: 2}"), None, "a quorum of two nodes tolerates no failure");
    assert_eq!(quorum("{kind: quorum, nodes: 5, replicas: 5, read_quorum: 2, write_quorum: 4}"), Some(4));
    assert_eq!(quorum("{kind: quorum, nodes: 5, replicas: 3, read_quorum: 2, write_quorum: 2}"), None);
    assert_eq!(quorum("{kind: primary-backup, failover: vote, nodes: 3}"), Some(2));
    for failover in ["none", "timeout", "fenced"] {
        assert_eq!(quorum(&format!("{{kind: primary-backup, failover: {failover}}}")), None);
    }
    let healed = parse("target: paxos\nlimits: {heal: quorum}\n", "test.yaml", &[]).unwrap();
    assert_eq!(healed.limits.heal, Some(Heal::Quorum));
    round_trip(&healed);
}

#[test]
fn defaults_fit_the_target() {
    let scenario = parse("target: {kind: quorum, nodes: 2}", "test.yaml", &[]).unwrap();
    assert_eq!(scenario.workload.options.weights("mix"), [50, 30, 0]);
    let Faults::Planned(plan) = &scenario.faults else { panic!("not planned") };
    assert!(!plan.grudges.contains(&Grudge::LeaderAlone) && !plan.grudges.contains(&Grudge::Bridge));
    assert!(!plan.kill.contains(&Selector::Leader));
    round_trip(&scenario);
    for nodes in 1..=9 {
        for target in ["paxos", "quorum", "primary-backup"] {
            for workload in ["register", "lock", "set"] {
                if target == "primary-backup" && nodes == 1 {
                    continue;
                }
                let text = format!("target: {{kind: {target}, nodes: {nodes}}}\nworkload: {workload}\n");
                round_trip(&parse(&text, "test.yaml", &[]).unwrap_or_else(|error| panic!("{error}")));
            }
        }
    }
}

#[test]
fn checkers_are_chosen_by_name() {
    let chosen = |text: &str, assignments: &[&str]| {
        let scenario = parse(text, "test.yaml", &set(assignments)).unwrap_or_else(|error| panic!("{error}"));
        round_trip(&scenario);
        scenario.checkers
    };
    let names = |text: &str, assignments: &[&str]| -> Vec<&str> {
        chosen(text, assignments).iter().flatten().map(|checker| checker.name()).collect()
    };
    assert_eq!(chosen("target: paxos", &[]), None, "the workload's own");
    assert_eq!(chosen("target: paxos\ncheckers:\n", &[]), None);
    assert_eq!(names("target: paxos\ncheckers: session\n", &[]), ["session"]);
    assert_eq!(names("target: paxos\ncheckers: [session, staleness]\n", &[]), ["session", "staleness"]);
    assert_eq!(names("target: paxos\n", &["checkers=[session, causal]"]), ["session", "causal"]);
    let options = Options { checkers: Some("queue,session".into()), ..Options::default() };
    let checkers = from_options(&options).unwrap().checkers.unwrap_or_default();
    assert_eq!(checkers.iter().map(|checker| checker.name()).collect::<Vec<_>>(), ["queue", "session"]);
    let permits = chosen("target: paxos\ncheckers: [{kind: semaphore, permits: 3}]\n", &[]).unwrap();
    assert_eq!(permits[0].options.maybe_integer("permits"), Some(3));
    let error = from_options(&Options { checkers: Some("sesion".into()), ..Options::default() }).unwrap_err();
    assert!(error.to_string().contains("checkers.0 cannot be `sesion`; did you mean `session`"));
}

#[test]
fn a_group_of_nodes_can_be_named() {
    let read = |faults: &str| {
        let text = format!("target: {{kind: ring, nodes: 3, witnesses: 2}}\nworkload: lock\nfaults: [{faults}]\n");
        Scenario::parse(&text, "test.yaml", &[], &all_plugins())
    };
    let scenario = read("{at: 1s, duration: 1s, kill: witnesses}").unwrap_or_else(|error| panic!("{error}"));
    assert_eq!(scenario.node_names(), ["n1", "n2", "n3", "w1", "w2"]);
    assert_eq!(scenario.target.facts().serving_nodes(), 3);
    let Faults::Scripted(faults) = &scenario.faults else { panic!("not scripted") };
    let Fault::Hosts { selector: targets, .. } = &faults[0].fault else { panic!("{faults:?}") };
    assert_eq!(*targets, Selector::Names(vec!["w1".into(), "w2".into()]));
    round_trip(&scenario);
    assert!(read("{at: 1s, duration: 1s, partition: {links: [[n1, w2]]}}").is_ok());
    let error = read("{at: 1s, duration: 1s, kill: w3}").unwrap_err().to_string();
    assert!(error.contains("nodes are n1 to n3 and w1 to w2, client hosts are c1 to c2"), "{error}");
}

#[test]
fn host_network_defaults_to_one_client_host() {
    let read = |hosts: &str| parse(&format!("target: paxos\nhosts: {{{hosts}}}\n"), "test.yaml", &[]).unwrap();
    let scenario = read("ssh: [a, b, c], network: host");
    assert_eq!(scenario.client_names(), ["c1"]);
    round_trip(&scenario);
    assert_eq!(read("ssh: [a, b, c]").client_names(), ["c1", "c2"]);
}

#[test]
fn the_names_of_probes_are_refused() {
    let error = refused("target: paxos\nworkload: {prefix: probe-}\n", &[]);
    assert!(error.starts_with("test.yaml:2:20: workload.prefix cannot be `probe-`; the prefix `probe-`"), "{error}");
    let error = refused("target: paxos\nworkload: {prefix: probe-x}\n", &[]);
    assert!(error.contains("cannot be `probe-x`"), "{error}");
    assert!(parse("target: paxos\nworkload: {prefix: probe}\n", "test.yaml", &[]).is_ok());
}

#[test]
fn durations_may_have_parts() {
    let scenario = parse("target: paxos\nduration: 1m 30s\n", "test.yaml", &[]).unwrap();
    assert_eq!(scenario.duration, Duration::from_secs(90));
    let exact = parse("target: paxos\nduration: 1s 500ms\n", "test.yaml", &[]).unwrap();
    assert_eq!(exact.duration, Duration::from_millis(1_500));
}

#[test]
fn shrinking_nodes_lowers_dependent_options() {
    let read = |text: &str| parse(text, "test.yaml", &[]).unwrap_or_else(|error| panic!("{error}"));
    let quorum = read("target: {kind: quorum, nodes: 5, read_quorum: 2, write_quorum: 2}\n");
    let fewer = quorum.target.with_nodes(3).unwrap();
    assert_eq!((fewer.nodes(), fewer.options().integer("replicas")), (3, 3));
    assert!(quorum.target.with_nodes(1).is_none(), "a quorum cannot exceed the replica count");
    assert!(read("target: {kind: primary-backup, failover: vote}\n").target.with_nodes(2).is_none());
    assert!(read("target: primary-backup\n").can_be_written());
}

#[test]
fn file_names_become_names() {
    let name = |file: &str| parse("target: paxos", file, &[]).unwrap().name;
    assert_eq!(name("some/where/my-run.yaml"), "my-run");
    assert_eq!(name("ein Lauf für Äpfel.yml"), "ein-Lauf-f-r--pfel");
    assert_eq!(name("/"), "scenario");
    assert!(name(&"x".repeat(500)).len() <= 64);
}

/// Asserts that parsing finishes quickly and that any error is printable.
fn survives(text: &str) {
    let begun = Instant::now();
    if let Err(error) = parse(text, "fuzz.yaml", &[]) {
        let shown = error.to_string();
        assert!(shown.len() < 3_000, "an error of {} bytes", shown.len());
        assert!(!shown.chars().any(|c| c.is_control() && c != '\n'), "{shown:?}");
    }
    assert!(begun.elapsed() < Duration::from_secs(10), "it took {:?}", begun.elapsed());
}

#[test]
fn rejects_huge_nested_input_quickly() {
    for unit in
        ["[", "{", "- ", "a: {", "? ", "[{", "- - ", "a:\n ", "'", "\"\\", "&a ", "!!x ", "*a ", "|\n", "#", ",", ": "]
    {
        for head in ["", "target: "] {
            survives(&format!("{head}{}", unit.repeat((1 << 20) / unit.len() - 10)));
            survives(&format!("{head}{}", unit.repeat((3 << 20) / unit.len())));
        }
    }
    let deepening: String = (0..1_400).map(|depth| format!("{}a:\n", " ".repeat(depth))).collect();
    survives(&deepening);
    let keys: String = (0..90_000).map(|key| format!("k{key}: 1\n")).collect();
    survives(&keys);
    let list = format!("target: paxos\nfaults: [{}]", "{at: 1s, duration: 1s, kill: one},".repeat(20_000));
    survives(&list);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn rubbish_is_refused_without_a_panic(bytes in prop::collection::vec(any::<u8>(), 0..400)) {
        survives(&String::from_utf8_lossy(&bytes));
        let _ = Scenario::parse_bytes(&bytes, "fuzz.yaml", &[], &plugins());
    }

    #[test]
    fn yaml_like_rubbish_is_refused_without_a_panic(text in r#"([a-z]{1,8}|[\[\]{},:\-?|>&*!'"%@` \n\t#]|[0-9]{1,4}){0,60}"#) {
        survives(&text);
        survives(&format!("target: paxos\n{text}"));
    }

    #[test]
    fn damaged_examples_are_refused_without_a_panic(
        which in 0usize..7, cut in any::<prop::sample::Index>(), at in any::<prop::sample::Index>(), put in any::<char>(),
    ) {
        let (_, text) = &examples()[which];
        let cut = cut.index(text.len() + 1);
        let truncated: String = text.bytes().take(cut).map(char::from).collect();
        survives(&truncated);
        let mut chars: Vec<char> = text.chars().collect();
        let at = at.index(chars.len());
        chars[at] = put;
        survives(&chars.iter().collect::<String>());
        chars.remove(at);
        survives(&chars.iter().collect::<String>());
    }

    #[test]
    fn overrides_of_any_sort_are_survived(path in "[a-z.0-9_]{0,20}", value in "\\PC{0,20}") {
        if let Ok(one) = Override::set(&format!("{path}={value}"))
            && let Err(error) = Scenario::from_overrides(&[one], &plugins())
        {
            prop_assert!(!error.to_string().is_empty());
        }
    }
}
