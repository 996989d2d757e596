//! Malformed repro files are rejected with a located error, and never cause a panic or a hang.

use std::time::{Duration, Instant};

use duress_core::plugin::PluginCatalog;
use duress_core::seed::Seed;
use duress_fault::Kind;
use duress_hunt::{Case, ExtraFaults, MachineRepro, Property, draw};
use duress_machine_sim::RandomizedMessages;
use duress_scenario::Scenario;
use proptest::prelude::*;

const SCENARIO: &str = include_str!("../../../../../examples/atc-split-brain.yaml");

fn plugins() -> PluginCatalog<'static> {
    PluginCatalog {
        targets: duress_kv::target::TARGETS,
        workloads: duress_standard_workloads::definitions(),
        checkers: duress_catalog::definitions(),
    }
}

/// A valid file that uses the optional sections.
fn good() -> String {
    let scenario = Scenario::parse(SCENARIO, "atc", &[], &plugins()).unwrap();
    let extras = ExtraFaults {
        kinds: Kind::ALL
            .iter()
            .map(|(kind, _)| *kind)
            .filter(|kind| *kind != Kind::Damage && *kind < Kind::Stall)
            .collect(),
        requested: true,
    };
    let cases = (0..).map(|seed| draw(&scenario, &extras, Seed(seed)));
    let mut case: Case = cases.into_iter().find(|case| case.schedule.len() > 4).unwrap();
    case.scenario.faults = duress_scenario::Faults::None;
    case.operations.limits.insert(2, 5);
    case.operations.skipped.insert((1, 3));
    case.chance = RandomizedMessages::Only([(("n1".into(), "c1".into()), vec![1..=4, 7..=7])].into());
    let repro = MachineRepro {
        signature: String::new(),
        rate: None,
        version: "0.1.0".into(),
        property: Property::Checker("linearizable".into()),
        summary: "A stale read.".into(),
        trace_hash: 0x0123_4567_89ab_cdef,
        case,
    };
    let text = repro.to_repro().to_string();
    assert_eq!(MachineRepro::parse(text.as_bytes(), "good", &plugins()).unwrap(), repro, "{text}");
    text
}

/// Replaces the first entry that starts with `entry`, up to the end of its line or of its place in a flow map.
fn with(good: &str, entry: &str, replacement: &str) -> Vec<u8> {
    let starts_entry = |at: &usize| good[..*at].ends_with([' ', '{', '\n']);
    let start = good.match_indices(entry).map(|(at, _)| at).find(starts_entry);
    let start = start.unwrap_or_else(|| panic!("no entry begins with `{entry}`:\n{good}"));
    let line = &good[good[..start].rfind('\n').unwrap()..start];
    let ends = if line.contains('{') { &[',', '}'][..] } else { &['\n'] };
    let end = start + good[start..].find(ends).unwrap();
    [&good[..start], replacement, &good[end..]].concat().into_bytes()
}

fn refused(name: &str, bytes: &[u8]) -> String {
    let began = Instant::now();
    let error = match MachineRepro::parse(bytes, "hostile.repro.yaml", &plugins()) {
        Ok(_) => panic!("{name} was accepted"),
        Err(error) => error.to_string(),
    };
    // A generous bound. Expanding an alias bomb would take far longer.
    assert!(began.elapsed() < Duration::from_secs(60), "{name} took {:?}", began.elapsed());
    assert!(error.starts_with("hostile.repro.yaml: "), "{name}: {error}");
    assert!(error.len() < 1_000, "{name}: a message of {} bytes", error.len());
    error
}

#[test]
fn rejects_and_locates_each_invalid_field() {
    let good = good();
    // The line to replace, its replacement, and text that the error must contain.
    let wrong = [
        ("format: 3", "format: 1", "unsupported repro format 1"),
        ("format: 3", "format: -1", "format"),
        ("format: 3", "format: 1e400", "line "),
        ("format: 3", "format: 99999999999999999999", "line "),
        ("format: 3", "format: one", "format: invalid type: string \"one\""),
        ("format: 3", "format: [1]", "format: invalid type: sequence"),
        ("format: 3", "other: 1", "missing field `format`"),
        ("version:", "version: ''", "version must be"),
        ("version:", "version: {}", "version: invalid type: map"),
        ("property:", "property: \"a\\nb\"", "property must be"),
        ("trace_hash:", "trace_hash: xyz", "trace_hash must be 16"),
        ("trace_hash:", "trace_hash: '+123456789abcdef'", "trace_hash must be 16"),
        ("trace_hash:", "trace_hash: 0123456789abcdef0", "trace_hash must be 16"),
        ("kind: primary-backup", "kind: meteorite", "meteorite"),
        ("seed:", "seed: null", "no `seed`"),
        ("seed:", "seed: -5", "seed"),
        ("clients:", "clients: 65000", "clients"),
        ("recovery:", "recovery: soon", "recovery"),
        ("duration:", "duration: 48h", "longer than a day"),
        ("duration:", "duration: -1s", "not a duration"),
        ("duration:", "duration: 5", "not a duration"),
        ("at:", "at: 99999999999999999999s", "not a duration"),
        ("number:", "number: 18446744073709551616", "number"),
        ("partition:", "earthquake:", "unknown key `earthquake`"),
        ("one_way:", "one_way: perhaps", "true or false"),
        ("operations:", "operations: 3", "line "),
        ("max_events:", "max_events: 0", "max_events must be"),
        ("max_events:", "max_events: 20000001", "max_events must be"),
        ("spread:", "spread: .nan", "network.spread"),
        ("spread:", "spread: 1e308", "network.spread"),
        ("loss:", "loss: 1.5", "network.loss"),
        ("duplicate:", "duplicate: -.inf", "network.duplicate"),
        ("reorder_by:", "reorder_by: 25h", "longer than a day"),
        ("corruption:", "corruption: .inf", "disk.corruption"),
        ("on_kill:", "on_kill: maybe", "unknown variant `maybe`"),
        ("drift_ppm:", "drift_ppm: 4294967295", "clocks.drift_ppm"),
        ("from: n1", "from: n9", "chance[0]: unknown host `n9`"),
        ("to: c1", "to: 17", "chance[0]: unknown host `17`"),
        ("low:", "low: 23h", "low"),
    ];
    assert!(wrong.len() >= 30);
    let mut others = Vec::new();
    for (line, replacement, expected) in wrong {
        let error = refused(replacement, &with(&good, line, replacement));
        if !error.contains(expected) {
            others.push(format!("{replacement}: {error}"));
        }
    }
    assert!(others.is_empty(), "{others:#?}");
}

#[test]
fn rejects_other_files() {
    let good = good();
    // Aliases of aliases: a few lines that stand for a thousand million values.
    let mut bomb = String::from("a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n");
    for level in 1..9 {
        let aliases = vec![format!("*a{}", level - 1); 10].join(", ");
        bomb.push_str(&format!("a{level}: &a{level} [{aliases}]\n"));
    }
    let scenario_bomb = good.replace("target:\n", &format!("{bomb}target:\n"));
    // A flat bomb, in which each alias stays within the parser's own limit.
    let many = format!("a: &a [{}]\nb: [{}]\n", vec!["1"; 20_000].join(","), vec!["*a"; 20_000].join(","));
    let files: [(&str, Vec<u8>); 18] = [
        ("empty", Vec::new()),
        ("a list", b"[]".to_vec()),
        ("unclosed", b"{".to_vec()),
        ("a word", b"hello".to_vec()),
        ("nothing but a number", b"1".to_vec()),
        ("an alias to itself", b"a: &a [*a, *a]".to_vec()),
        ("an unknown alias", b"format: *nowhere".to_vec()),
        ("nul bytes", vec![0; 1_000]),
        ("not UTF-8", vec![0xff, 0xfe, 0x00]),
        ("deep lists", "[".repeat(100_000).into_bytes()),
        ("deep maps", "a: {".repeat(50_000).into_bytes()),
        ("dashes", "- ".repeat(50_000).into_bytes()),
        ("two documents", format!("{good}\n---\n{good}").into_bytes()),
        ("twice the same key", format!("{good}format: 2\n").into_bytes()),
        ("too long", vec![b'a'; 2 << 20]),
        ("an alias bomb", bomb.clone().into_bytes()),
        ("an alias bomb in a good file", scenario_bomb.into_bytes()),
        ("many aliases of much", many.into_bytes()),
    ];
    for (name, bytes) in &files {
        refused(name, bytes);
    }
    // Every truncation is rejected.
    for part in 1..40 {
        let cut = good.len() * part / 40;
        if good.is_char_boundary(cut) {
            refused("truncated", &good.as_bytes()[..cut]);
        }
    }
}

/// A random splice: offset, length and replacement.
fn tampering() -> impl Strategy<Value = (usize, usize, Vec<u8>)> {
    let pieces = prop_oneof![
        prop::collection::vec(any::<u8>(), 0..12),
        "[0-9]{1,25}".prop_map(String::into_bytes),
        prop::sample::select(vec![
            "-1",
            ".nan",
            "1e999",
            "[]",
            "{}",
            "null",
            "&a ",
            "*a",
            "!!binary ",
            "? ",
            "\n",
            "n9",
            "9999h",
            ": "
        ])
        .prop_map(|piece| piece.as_bytes().to_vec()),
    ];
    (any::<prop::sample::Index>(), 0usize..20, pieces)
        .prop_map(|(at, length, piece)| (at.index(1 << 20), length, piece))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 500, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn tampered_files_are_refused_or_mean_something(changes in prop::collection::vec(tampering(), 1..4)) {
        let mut bytes = good().into_bytes();
        for (at, length, piece) in changes {
            let at = at % (bytes.len() + 1);
            let end = (at + length).min(bytes.len());
            bytes.splice(at..end, piece);
        }
        // A file that still parses must round-trip.
        if let Ok(repro) = MachineRepro::parse(&bytes, "tampered", &plugins()) {
            let again = MachineRepro::parse(repro.to_repro().as_str().as_bytes(), "again", &plugins()).expect("a parsed repro round-trips");
            prop_assert_eq!(again, repro);
        }
    }
}
