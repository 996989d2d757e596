//! Cases round-trip through repro files, and invalid files are rejected.

use std::time::Duration;

use duress_core::plugin::PluginCatalog;
use duress_core::seed::Seed;
use duress_fault::{Kind, Leeway};
use duress_hunt::{Case, ExtraFaults, MachineRepro, Property, WallClocks, draw};
use duress_machine_sim::{Numbering, Numbers, RandomizedMessages};
use duress_scenario::{Options, Scenario};

const SCENARIOS: &[(&str, &str)] = &[
    ("atc-split-brain", include_str!("../../../../../examples/atc-split-brain.yaml")),
    ("lock-pause", include_str!("../../../../../examples/lock-pause.yaml")),
    ("paxos-crashes", include_str!("../../../../../examples/paxos-crashes.yaml")),
    ("quorum-r2w2", include_str!("../../../../../examples/quorum-r2w2.yaml")),
    ("takeover-cut", include_str!("../../../../../examples/takeover-cut.yaml")),
    ("triggers", TRIGGERS),
];

/// Every kind of trigger.
const TRIGGERS: &str = "
target: paxos
faults:
  - {when: {node: n2, becomes: candidate, nth: 2}, after: 40ms, duration: 1s, pause: n2}
  - {when: {operations: 500}, duration: 1s, kill: one}
  - at: 5s
    sequence:
      - {name: a, duration: 2s, partition: bare-majority}
      - parallel: [{duration: 1s, kill: n1}, {duration: 2s, kill: n2}]
      - {duration: 1s, pause: leader-and-follower}
  - {when: {starts: a}, duration: 1s, pause: one}
";

pub(crate) fn plugins() -> PluginCatalog<'static> {
    PluginCatalog {
        targets: duress_kv::target::TARGETS,
        workloads: duress_standard_workloads::definitions(),
        checkers: duress_catalog::definitions(),
    }
}

fn scenarios() -> Vec<Scenario> {
    let mut all: Vec<Scenario> =
        SCENARIOS.iter().map(|(name, text)| Scenario::parse(text, name, &[], &plugins()).unwrap()).collect();
    all.push(
        Scenario::from_options(&Options { workload: Some("set".into()), ..Options::default() }, &plugins()).unwrap(),
    );
    all
}

fn every_extra() -> ExtraFaults {
    ExtraFaults {
        kinds: Kind::ALL
            .iter()
            .map(|(kind, _)| *kind)
            .filter(|kind| *kind != Kind::Damage && *kind < Kind::Stall)
            .collect(),
        requested: true,
    }
}

fn repro(case: Case) -> MachineRepro {
    MachineRepro {
        signature: String::new(),
        rate: None,
        version: "0.1.0".into(),
        property: Property::Checker("linearizable".into()),
        summary: "A stale read.".into(),
        trace_hash: 0x0123_4567_89ab_cdef,
        case,
    }
}

#[test]
fn drawn_cases_round_trip() {
    for scenario in scenarios() {
        for seed in 0..100 {
            let mut case = draw(&scenario, &every_extra(), Seed(seed));
            case.operations.limits.insert(2, seed);
            case.operations.skipped.insert((1, seed));
            if seed % 2 == 1 {
                case.operations.excluded_keys.insert("r7".into());
                let step_every = (seed % 4 == 1).then_some(Duration::from_millis(seed));
                case.wall_clocks = Some(WallClocks { offset: Duration::from_micros(seed), step_every });
                let leeways = [Leeway::Time, Leeway::TimeAndTarget].into_iter().cycle();
                case.schedule.iter_mut().zip(leeways).for_each(|(timed, leeway)| timed.leeway = leeway);
                let disk = (("n1".into(), "n1".into()), vec![(5, 1), (5, 2), (1_000_000_007, 0)]);
                let link = (("n2".into(), "c1".into()), vec![(seed, seed)]);
                case.numbering = Numbering::Replayed(Numbers::new(vec![link, disk]));
                let left = (("n2".into(), "c1".into()), vec![0..=0, 3..=seed + 3]);
                case.chance = RandomizedMessages::Only([left].into());
            }
            case.scenario.faults = duress_scenario::Faults::None;
            let repro = repro(case);
            let text = repro.to_repro().to_string();
            let read =
                MachineRepro::parse(text.as_bytes(), "file", &plugins()).unwrap_or_else(|e| panic!("{e}\n{text}"));
            assert_eq!(read, repro, "seed {seed}\n{text}");
        }
    }
}

#[test]
fn a_repro_of_the_first_release_gets_todays_names() {
    let scenario =
        "target: {kind: primary-backup, nodes: 2}\nworkload: set\nfaults: [{at: 1s, duration: 1s, kill: one}]";
    let case = Case::from_scenario(&Scenario::parse(scenario, "old", &[], &plugins()).unwrap());
    let old = repro(case.clone()).to_repro().to_string().replace("property: linearizable", "property: set");
    assert!(old.contains("kill: one"), "{old}");
    let read = MachineRepro::parse(old.replace("kill: one", "crash: minority").as_bytes(), "file", &plugins()).unwrap();
    assert_eq!((read.property.name(), read.case.schedule), ("set-replicas", case.schedule));
}

#[test]
fn draws_stay_within_the_scenario_and_differ() {
    for scenario in scenarios() {
        let cases: Vec<Case> = (0..100).map(|seed| draw(&scenario, &ExtraFaults::default(), Seed(seed))).collect();
        for case in &cases {
            let drawn = &case.scenario;
            let source = &scenario;
            assert!(drawn.clients >= 1 && drawn.clients <= source.clients);
            assert!(drawn.workload.concurrency() <= source.workload.concurrency());
            assert!(drawn.workload.concurrency() >= drawn.clients.min(source.workload.concurrency()));
            assert!(drawn.duration <= source.duration && drawn.duration.as_secs_f64() >= 1.0);
            let free = |name| {
                let mut options = source.target.options().iter();
                options.any(|(option, value)| option.name == name && option.fixed_default().as_ref() == Some(value))
            };
            assert!(drawn.target.differing_options(&source.target).into_iter().all(free), "explicit options are kept");
            assert_eq!(drawn.target.nodes(), source.target.nodes());
            let source_kinds: Vec<&str> = match &source.faults {
                duress_scenario::Faults::None => vec![],
                duress_scenario::Faults::Planned(plan) => plan.kinds.iter().map(|kind| kind.name()).collect(),
                duress_scenario::Faults::Scripted(faults) => {
                    assert_eq!(case.schedule.len(), faults.len(), "a script is kept whole");
                    faults.iter().map(|timed| timed.fault.kind().name()).collect()
                }
            };
            assert!(case.schedule.iter().all(|timed| source_kinds.contains(&timed.fault.kind().name())));
        }
        assert_eq!(cases[7], draw(&scenario, &ExtraFaults::default(), Seed(7)), "a draw is a function of its seed");
        let networks: Vec<_> = cases.iter().map(|case| format!("{:?}", case.network)).collect();
        assert!(networks.iter().collect::<std::collections::BTreeSet<_>>().len() > 90, "networks differ");
    }
}

#[test]
fn errors_name_the_problem() {
    let scenario = &scenarios()[0];
    let good = repro(draw(scenario, &ExtraFaults::default(), Seed(1))).to_repro().to_string();
    for (from, to, expected) in [
        ("format: 3", "format: 4", "unsupported repro format 4"),
        ("format: 3", "format: 3\n  extra: 3", "unknown field `extra`"),
        ("- n2", "- n9", "unknown host `n9`"),
        ("  partition:", "  meteorite:", "meteorite"),
        ("failover: timeout", "failover: prayer", "prayer"),
        ("trace_hash: \"0123456789abcdef\"", "trace_hash: xyz", "16 hexadecimal digits"),
        ("seed: 1", "seed: null", "no `seed`"),
        ("spread: 1.0", "spread: .nan", "network.spread"),
        ("max_events: 2000000", "max_events: 0", "max_events"),
        ("disk:", "numbers: [{from: n1, to: n2, sent: '7:1 5:2'}]\n    disk:", "ascending time order"),
        ("disk:", "numbers: [{from: n1, to: n9, sent: ''}]\n    disk:", "unknown host `n9`"),
    ] {
        if !good.contains(from) {
            assert!(from.starts_with("spread"), "`{from}` is not in the file:\n{good}");
            continue;
        }
        let error = MachineRepro::parse(good.replace(from, to).as_bytes(), "bad.repro.yaml", &plugins())
            .unwrap_err()
            .to_string();
        assert!(error.starts_with("bad.repro.yaml: ") && error.contains(expected), "{from} -> {to}: {error}");
    }
    let error =
        MachineRepro::parse((good + &"#".repeat(2 << 20)).as_bytes(), "big", &plugins()).unwrap_err().to_string();
    assert!(error.contains("limit of 1024 KiB"), "{error}");
}

#[test]
fn detects_an_edited_file() {
    let written = repro(draw(&scenarios()[0], &ExtraFaults::default(), Seed(1))).to_repro().to_string();
    assert_eq!(MachineRepro::matches_checksum(&written), Some(true));
    assert_eq!(MachineRepro::matches_checksum(&format!("# a remark\n{}", written.replace('\n', "\r\n"))), Some(true));
    assert_eq!(MachineRepro::matches_checksum(&written.replace("seed: 1", "seed: 2")), Some(false));
    assert_eq!(MachineRepro::matches_checksum("format: 2\n"), None);
}

#[test]
fn rubbish_is_refused_without_a_panic() {
    let good = repro(draw(&scenarios()[2], &every_extra(), Seed(3))).to_repro().to_string().into_bytes();
    let seed = Seed(99);
    let mut refused = 0;
    for n in 0..1_500u64 {
        let decide = |what| seed.decide(&[n, what]);
        let mut bytes = good.clone();
        let at = decide(0).below(bytes.len() as u64) as usize;
        match decide(1).below(4) {
            0 => bytes[at] = decide(2).below(256) as u8,
            1 => bytes.truncate(at),
            2 => {
                let end = (at + decide(2).below(40) as usize).min(bytes.len());
                bytes.drain(at..end);
            }
            _ => {
                let piece: Vec<u8> = (0..decide(2).below(30)).map(|i| decide(10 + i).below(256) as u8).collect();
                bytes.splice(at..at, piece);
            }
        }
        refused += usize::from(MachineRepro::parse(&bytes, "rubbish", &plugins()).is_err());
    }
    assert!(refused > 700, "only {refused} of 1500 damaged files were refused");
    for text in ["", "[]", "{", "a: &a [*a, *a]", "- - - - -", "\u{0}", "format: 1"] {
        assert!(MachineRepro::parse(text.as_bytes(), "rubbish", &plugins()).is_err(), "{text}");
    }
    let deep = format!("finding: {}", "[".repeat(100_000));
    // The depth limit applies before the full YAML parser runs.
    assert!(
        MachineRepro::parse(deep.as_bytes(), "deep", &plugins())
            .unwrap_err()
            .to_string()
            .contains("nested deeper than 64")
    );
    let hidden = format!("finding: {}", "[\"]\",".repeat(30_000));
    assert!(
        MachineRepro::parse(hidden.as_bytes(), "deep", &plugins())
            .unwrap_err()
            .to_string()
            .contains("nested deeper than 64")
    );
}

#[test]
fn a_repro_of_format_2_is_upgraded_and_keeps_its_checksum() {
    let old = include_str!("../../../../cli/tests/releases/33621d4/repros/wall-clocks.repro.yaml");
    assert_eq!(MachineRepro::matches_checksum(old), Some(true));
    let parse = |text: &str| MachineRepro::parse(text.as_bytes(), "file", &plugins()).unwrap();
    let upgraded = parse(old).to_repro().to_string();
    assert!(!upgraded.contains("null") && upgraded.lines().nth(1) == Some("finding:"), "{upgraded}");
    assert_eq!(parse(&upgraded), parse(old));

    let trigger =
        "schedule:\n- {number: 99, at: 0s, lasts: 1s, fault: {crash: one}, when: !becomes {part: down, nth: 2}}\n";
    let (before, rest) = old.split_once("schedule:").unwrap();
    let with_trigger = parse(&format!("{before}{trigger}{}", &rest[rest.find("operations:").unwrap()..]));
    let timed = &with_trigger.case.schedule[0];
    assert_eq!(
        format!("{}, {}", timed.fault, timed.when.as_ref().unwrap()),
        "kill: one, when any node becomes down for the 2nd time"
    );
}
