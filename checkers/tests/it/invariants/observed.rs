//! Invariants on observed values, and the check of terms.

use duress_checker_api::Verdict::{self, Invalid, Unknown, Valid};
use duress_checker_api::{Decision, Examiner, Obligation, Run, Settings};
use duress_core::history::admin::membership_fact;
use duress_core::history::observed::SHARD;
use duress_core::history::{Event, EventKind, Fact, FaultEvent, Phase, Stage, Time};
use duress_core::plugin::{Opt, OptionKind, Opts, Value};
use duress_core::seed::Seed;
use duress_invariants::observed::{Entry, INVARIANTS, LOG_SOURCE, Reading, checkers, ready_fact, start_fact};

const ROLE: &[Opt] = &[Opt::flag("monotonic_terms", true, "")];
const TARGET: &[Opt] = &[INVARIANTS, Opt::group("role", ROLE, "")];

/// Parses steps of the form `MILLISECONDS NODE WHAT`, separated by `;`. All nodes are ready at 0 and the run lasts 20 s.
///
/// `WHAT` is `start`, `ready`, `restart` (both), `shard NAME`, `KIND for MILLISECONDS`, `ROLE TERM`, `NAME=VALUE ...`,
/// `removed`, `final` (the phase), or `entry NAME VALUES`. A record with `polled=1` is of `observe.0`, which is a poll,
/// and one with `json=1` has JSON numbers.
fn history(steps: &str) -> Vec<Event> {
    let mut events = Vec::new();
    let mut push = |millis: u64, kind| events.push(Event { time: Time(millis * 1_000_000), kind });
    for (id, step) in format!("0 n1 restart; 0 n2 restart; {steps}").split(';').enumerate() {
        let words: Vec<&str> = step.split_whitespace().collect();
        let at = words[0].parse().unwrap();
        let node = || words[1].into();
        let record = |values: Vec<(&str, &str)>, leads| {
            let has = |name| values.iter().any(|(other, _)| *other == name);
            let source = if has("polled") { "observe.0" } else { LOG_SOURCE };
            let is_dropped = has("dropped");
            let numbers = &values.iter().filter(|_| has("json")).map(|&(name, _)| name.into()).collect::<Vec<_>>();
            let entry = if has("polled") { "observe.0" } else { "observe.1" };
            let values = &values.iter().map(|&(name, value)| (name.into(), value.into())).collect();
            vec![Reading { source, entry, values, numbers, text: step, leads, is_dropped }.to_fact(node())]
        };
        let facts = match words[2..] {
            ["start"] => vec![start_fact(node())],
            ["ready"] => vec![ready_fact(node())],
            ["restart"] => vec![start_fact(node()), ready_fact(node())],
            ["removed"] => vec![membership_fact(node(), false)],
            ["final"] => {
                push(at, EventKind::Phase { phase: Phase::Final });
                Vec::new()
            }
            ["entry", name, values] => {
                let values = values.split(',').map(Into::into).collect();
                vec![Entry { name: name.into(), is_polled: name == "observe.0", values }.to_fact(node())]
            }
            ["shard", name] => vec![Fact { node: node(), what: SHARD.into(), value: name.into() }],
            [kind, "for", length] => {
                for (at, stage) in [(at, Stage::Start), (at + length.parse::<u64>().unwrap(), Stage::End)] {
                    let fault = id as u64;
                    let what = kind.to_owned();
                    let hosts = vec![node()];
                    push(
                        at,
                        EventKind::Fault(FaultEvent { fault, stage, kind: kind.into(), what, hosts, links: vec![] }),
                    );
                }
                Vec::new()
            }
            [role, term] if !role.contains('=') => record(vec![("role", role), ("term", term)], Some(role == "leader")),
            ref pairs => record(pairs.iter().map(|pair| pair.split_once('=').unwrap()).collect(), None),
        };
        facts.into_iter().for_each(|fact| push(at, EventKind::Fact(fact)));
    }
    push(20_000, EventKind::Phase { phase: Phase::End });
    events.sort_by_key(|event| event.time);
    events
}

/// A target with one rule, given as `KEY: VALUE, ...`.
fn target(rule: &'static str) -> Opts {
    let OptionKind::Groups(declared) = INVARIANTS.kind else { panic!("invariants have names") };
    let entries = rule.split(", ").map(|entry| entry.split_once(": ").unwrap()).map(|(key, text)| match key {
        "at" | "by" | "one_node_per" => (key, Value::Words(text.split(' ').map(Into::into).collect())),
        "where" => (key, Value::Pairs(text.split_once('=').map(|(a, b)| (a.into(), b.into())).into_iter().collect())),
        _ => (key, Value::Name(text)),
    });
    let rule = Opts::with(declared, &entries.collect::<Vec<_>>());
    Opts::with(TARGET, &[("invariants", Value::Groups(vec![("rule".into(), rule)]))])
}

#[track_caller]
fn assert_verdicts(target: &Opts, cases: &[(&str, Verdict)]) {
    for (steps, expected) in cases {
        let events = history(steps);
        let checkers = checkers(target);
        let [checker] = &checkers[..] else { panic!("expected one checker") };
        let report = checker.check(&Run::new(&events, false).unwrap(), &Settings::default());
        assert_eq!(report.verdict, *expected, "{steps}\n{report:#?}");
    }
}

#[test]
fn terms_go_back_only_with_an_excuse() {
    let restart = |before: &str, fault: &str, after: &str| {
        format!("{before}; 5000 n1 {fault} for 500; 5400 n1 start; 5450 n1 ready; {after}")
    };
    let held = "100 n1 follower 7";
    let recent = "100 n1 follower 6; 4990 n1 follower 7";
    let sole = "4990 n1 leader 7";
    let elected = "4990 n1 leader 7; 4991 n2 follower 7";
    let cases = [
        ("1 n1 leader 7; 500 n1 follower 3; 501 n1 follower 8".into(), Invalid),
        ("1 n1 leader 7; 500 n2 follower 3; 600 n1 follower 0".into(), Valid),
        ("1 n1 follower 7; 500 n1 candidate 8; 600 n1 follower 7".into(), Valid),
        ("1 n1 follower 7; 500 n1 candidate 9; 600 n1 follower 7".into(), Invalid),
        (restart(held, "kill", "5410 n1 follower 3"), Invalid),
        (restart(held, "kill", "5410 n1 follower 3; 5900 n1 follower 7"), Valid),
        (restart(held, "kill", "5410 n1 follower 0"), Valid),
        (restart(held, "kill", "5900 n1 candidate 1; 5901 n1 follower 7"), Invalid),
        (restart(recent, "kill", "5410 n1 follower 6"), Valid),
        (restart(recent, "kill", "5410 n1 follower 5"), Invalid),
        (restart("50 n1 slow-disk for 4900; 100 n1 follower 7", "kill", "5410 n1 follower 3"), Valid),
        (restart("50 n1 full-disk for 900; 100 n1 follower 7", "kill", "5410 n1 follower 3"), Valid),
        (restart(held, "wipe", "5410 n1 follower 3"), Valid),
        (restart(held, "restore", "5410 n1 follower 3"), Valid),
        (restart(held, "add-node", "5410 n1 follower 3"), Valid),
        (restart(held, "remove-node", "5410 n1 follower 3"), Valid),
        (restart(held, "replace-node", "5410 n1 follower 3"), Valid),
        (restart(held, "power-loss", "5410 n1 follower 3"), Invalid),
        (restart("3000 n1 sync-lies for 9; 100 n1 follower 7", "power-loss", "5410 n1 follower 3"), Valid),
        (restart("3000 n1 sync-lies for 9; 100 n1 follower 7", "kill", "5410 n1 follower 3"), Invalid),
        (restart("3000 n1 damage for 9; 100 n1 follower 7", "kill", "5410 n1 follower 3"), Valid),
        (restart("3000 n2 wipe for 9; 100 n1 follower 7", "kill", "5410 n1 follower 3"), Invalid),
        (restart("1 n1 wipe for 200; 50 n1 restart; 100 n1 follower 7", "kill", "5410 n1 follower 3"), Invalid),
        (restart(sole, "kill", "5410 n1 follower 6; 5900 n1 candidate 7; 5901 n1 leader 7"), Valid),
        (restart(sole, "kill", "5410 n1 leader 6"), Invalid),
        (restart(elected, "kill", "5410 n1 follower 7; 5900 n1 leader 7"), Valid),
        (restart(elected, "kill", "5900 n1 candidate 7; 5901 n1 leader 7"), Invalid),
        (restart("1 n1 leader 2; 9 n1 leader 7", "kill", "5410 n1 leader 2; 5411 n1 leader 7"), Valid),
        (restart("1 n1 leader 2; 9 n1 leader 7", "kill", "5900 n1 leader 2; 5901 n1 leader 7"), Invalid),
    ];
    let cases: Vec<_> = cases.iter().map(|(steps, verdict): &(String, _)| (steps.as_str(), *verdict)).collect();
    assert_verdicts(&Opts::with(TARGET, &[("role", Value::Group(Opts::defaults(ROLE)))]), &cases);
}

#[test]
fn values_never_decrease() {
    let lost = "1 n1 x=5; 999 n1 x=6; 1000 n1 kill for 9; 1005 n1 restart; 1006 n1 x=5";
    let replayed = format!("{lost}; 1007 n1 x=6");
    let cases = [
        (lost, Invalid),
        (&replayed, Unknown),
        (&replayed.replace("1005 n1 restart", "1005 n1 start; 1008 n1 ready"), Valid),
        (&format!("{lost}; 1008 n1 kill for 9"), Unknown),
        (&format!("{lost}; 3000 n1 x=6"), Invalid),
        (&format!("{}; 1007 n1 x=5", lost.replace("kill", "wipe")), Valid),
        ("1 n1 x=5; 2 n1 x=4 polled=1; 3 n2 x=1; 4 n1 x=5", Valid),
        ("1 n1 x=0x100000009; 2 n1 x=0x10000000a; 3 n1 x=1e+10", Valid),
        ("1 n1 x=0x10; 2 n1 x=0xf", Invalid),
        ("1 n1 x=3.9; 2 n1 x=3.10; 3 n1 x=4", Unknown),
        ("1 n1 x=3.9; 2 n1 x=3.10; 3 n1 x=4.0.1", Valid),
        ("1 n1 x=-0.5; 2 n1 x=0.25; 3 n1 x=0.5", Valid),
        ("1 n1 x=0.25; 2 n1 x=0.5; 3 n1 x=none", Unknown),
        ("1 n1 x=0.25 json=1; 2 n1 x=0.5 json=1", Valid),
        ("1 n1 x=0.9 json=1; 2 n1 x=0.25 json=1", Invalid),
        ("1 n1 x=3.10; 2 n1 x=2.11", Invalid),
        ("1 n1 x=0.25; 2 n1 x=0.5", Unknown),
        ("1 n1 x=1; 2 n1 x=none", Unknown),
        ("1 n1 x=1; 2 n1 x=none; 3 n1 x=0", Invalid),
        ("1 n1 x=1; 2 n1 x=2 dropped=1", Unknown),
        ("1 n1 y=1", Unknown),
    ];
    assert_verdicts(&target("never_decreases: x, covers: reporting"), &cases);
    assert_verdicts(
        &target("never_decreases: x, per: incarnation, covers: reporting"),
        &[(lost, Valid), ("1 n1 x=2; 2 n1 x=1", Invalid)],
    );
    assert_verdicts(&target("never_decreases: x, numbers: decimal"), &[("1 n1 x=0.5; 2 n1 x=0.25", Invalid)]);
    assert_verdicts(
        &target("never_decreases: x, numbers: hex, covers: reporting"),
        &[("1 n1 x=0/F; 2 n1 x=0/10; 3 n1 x=1/0", Valid)],
    );
    let peers = "1 n1 x=5 p=a; 2 n1 x=1 p=b; 2 n1 x=1 p=b";
    assert_verdicts(
        &target("never_decreases: x, by: p, covers: reporting"),
        &[(peers, Valid), (&format!("{peers}; 3 n1 x=4 p=a"), Invalid)],
    );
}

#[test]
fn nodes_are_compared_within_their_shard() {
    let rewritten = "1 n1 i=1 d=a; 9 n1 wipe for 9; 10 n1 restart; 11 n1 i=1 d=b; 12 n2 i=1 d=b";
    let cases = [
        ("1 n1 i=1 d=a; 2 n2 i=1 d=a; 3 n2 i=2 d=b", Valid),
        ("1 n1 i=1 d=a; 2 n2 i=1 d=b", Invalid),
        ("1 n1 i=1 d=a; 2 n1 i=1 d=a; 3 n2 i=2 d=b", Unknown),
        ("0 n1 shard a; 0 n2 shard b; 1 n1 i=1 d=a; 2 n2 i=1 d=b", Unknown),
        (rewritten, Valid),
        (&rewritten.replace("wipe", "remove-node"), Valid),
        (&rewritten.replace("wipe", "kill"), Invalid),
        (&format!("2 n2 i=1 d=a; {rewritten}"), Invalid),
    ];
    assert_verdicts(&target("agree: d, at: i"), &cases);
    let cases = [
        ("1 n1 leader 1; 2 n2 follower 1; 3 n2 leader 2", Valid),
        ("1 n1 leader 1; 2 n2 leader 1", Invalid),
        ("0 n1 shard a; 1 n1 leader 1; 2 n2 leader 1", Valid),
        ("1 n1 follower 1", Unknown),
    ];
    assert_verdicts(&target("one_node_per: term, where: role=Leader"), &cases);
}

#[test]
fn comparisons_hold() {
    let cases = [("1 n1 a=10 b=9; 2 n1 a=0", Valid), ("1 n1 a=9 b=9", Invalid), ("1 n1 a=z b=9", Unknown)];
    assert_verdicts(&target("holds: a > b, covers: reporting"), &cases);
    assert_verdicts(&target("holds: -1<=a, covers: reporting"), &[("1 n1 a=-1", Valid), ("1 n1 a=-2", Invalid)]);
    assert_verdicts(
        &target("holds: a == b, covers: reporting"),
        &[("1 n1 a=x b=x; 2 n1 a=0x10 b=16", Valid), ("1 n1 a=x b=y", Invalid)],
    );
}

#[test]
fn text_with_two_readings_is_undecided_and_json_numbers_have_one() {
    let cases = [
        ("1 n1 lag=0.9", Unknown),
        ("1 n1 lag=0.100", Unknown),
        ("1 n1 lag=0.1", Valid),
        ("1 n1 lag=0.90", Invalid),
        ("1 n1 lag=0.9 json=1", Invalid),
        ("1 n1 lag=0.125 json=1", Valid),
    ];
    assert_verdicts(&target("holds: lag < 0.25, covers: reporting"), &cases);
    assert_verdicts(&target("holds: lag < 0.25, numbers: dotted"), &[("1 n1 lag=0.9 json=1", Invalid)]);
    assert_verdicts(&target("holds: a > -0.5, covers: reporting"), &[("1 n1 a=0", Valid), ("1 n1 a=-1", Invalid)]);
    assert_verdicts(&target("one_node_per: x, where: v=1.0"), &[("1 n1 x=7 v=1 json=1; 2 n2 x=7 v=1 json=1", Invalid)]);
}

#[test]
fn json_numbers_are_ordered_like_floats() {
    let float = |case: u64, side: u64| {
        let draw = |topic: u64, bound: u64| Seed(case).decide(&[side, topic]).below(bound) as i32;
        f64::from(draw(0, 41) - 20) * 10_f64.powi(draw(1, 7) * draw(2, 12) - 40)
    };
    let rule = target("holds: a < b, covers: reporting");
    for case in 0..2_000 {
        let a = float(case, 0);
        let b = float(case, 1);
        assert_verdicts(&rule, &[(&format!("1 n1 a={a} b={b:e} json=1"), if a < b { Valid } else { Invalid })]);
    }
}

fn decide(rule: &'static str, steps: &str) -> Decision {
    let events = history(steps);
    let mut decision =
        Examiner::new(checkers(&target(rule))).decide(&Run::new(&events, false).unwrap(), &Settings::default());
    decision.unmet.retain(|unmet| matches!(unmet.obligation, Obligation::Polls | Obligation::Invariant { .. }));
    decision
}

/// Each case has a rule, its steps, and the parts of the reasons for the unmet obligations.
#[test]
fn every_covered_node_gives_evidence_after_its_last_restart() {
    const RESTART: &str = "5000 n2 kill for 9; 5005 n2 restart";
    let logs = "0 n1 entry observe.1 x,role; 1 n1 x=1; 2 n1 x=2";
    let both = format!("{logs}; 1 n2 x=1; 2 n2 x=2");
    let polls = "0 n1 entry observe.0 x,role; 1 n1 x=1 polled=1; 9000 n1 final; 9001 n1 x=1 polled=1";
    let cases: &[(&str, String, &[&str])] = &[
        ("never_decreases: x", both.clone(), &[]),
        ("never_decreases: x", logs.into(), &["from n2."]),
        ("never_decreases: x", format!("{logs}; 1 n2 x=1"), &["from n2."]),
        ("never_decreases: x", "0 n1 entry observe.1 x; 1 n1 x=1; 1 n2 x=1".into(), &["no node gave two values"]),
        ("never_decreases: x", format!("{both}; {RESTART}"), &["from n2 after the last restart"]),
        ("never_decreases: x", format!("{both}; {RESTART}; 6000 n2 x=2"), &[]),
        ("never_decreases: x, per: incarnation", format!("{both}; {RESTART}; 6000 n2 x=2"), &["from n2 after"]),
        ("never_decreases: x", format!("{both}; {RESTART}; 6000 n2 removed"), &[]),
        ("never_decreases: x", format!("{both}; {RESTART}; 6000 n2 halt for 9"), &[]),
        ("never_decreases: x, covers: reporting", logs.into(), &[]),
        ("holds: x > 0", format!("{both}; {RESTART}"), &["from n2 after"]),
        (
            "agree: x, at: role",
            format!("1 n1 x=1 role=a; 2 n2 x=1 role=a; {RESTART}; 6000 n2 x=1 role=b"),
            &["from n2 after"],
        ),
        ("agree: x, at: role", format!("1 n1 x=1 role=a; 2 n2 x=1 role=a; {RESTART}; 6000 n2 x=1 role=a"), &[]),
        ("holds: x > 0, where: role=a", "1 n1 x=1 role=a; 1 n2 role=b".into(), &[]),
        ("holds: x > 0, where: role=a", "1 n1 x=1 role=a".into(), &["from n2."]),
        ("one_node_per: x", logs.into(), &[]),
        ("one_node_per: x", polls.into(), &["`observe.0` got no reply from n2."]),
        ("one_node_per: x", format!("{polls}; 1 n2 polled=1"), &["no reply from n2 at the end"]),
        ("one_node_per: x", format!("{polls}; 9001 n2 polled=1"), &[]),
        ("never_decreases: x", polls.into(), &["no reply from n2.", "from n2."]),
        (
            "never_decreases: x",
            format!("{both}; 0 n1 entry observe.0 x; 1 n1 polled=1; 1 n2 polled=1"),
            &["`observe.0` gave no record with x"],
        ),
    ];
    for (rule, steps, expected) in cases {
        let reasons: Vec<String> = decide(rule, steps).unmet.into_iter().map(|unmet| unmet.reason).collect();
        let matches = reasons.len() == expected.len()
            && reasons.iter().zip(*expected).all(|(reason, part)| reason.contains(part));
        assert!(matches, "{rule} on {steps}: {reasons:?}");
    }
}

#[test]
fn a_valid_invariant_names_the_nodes_and_entries_without_records() {
    let polls = "0 n1 entry observe.0 x; 0 n1 entry observe.1 x; 1 n1 x=1 polled=1; 1 n2 polled=1";
    let Decision { unmet, caveats, .. } = decide("holds: x > 0, covers: reporting", polls);
    assert_eq!(unmet, []);
    let expected = "`observe.1` gave no record with x; no comparable record came from n2";
    assert_eq!(caveats, [format!("The invariant rule is checked only in part: {expected}.")]);
}
