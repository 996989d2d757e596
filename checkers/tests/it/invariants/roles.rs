//! Split brain by polled roles, in systems whose replies carry no term.

use duress_checker_api::Verdict::{self, Invalid, Unknown, Valid};
use duress_checker_api::{Checker, Report, Run, Settings};
use duress_checker_fixtures::parse;
use duress_core::history::{Completion, EventKind, Function, Invocation};
use duress_invariants::split_brain::{CustomSplitBrain, SplitBrain};

const TWO_LEADERS: &str = "
    say n1 leads - : 0
    say n2 leads - : 0
    polls n1 : 100 3000
    polls n2 : 100 3000";

/// n1, n2 and n1 again acknowledge a write to one key.
const ALTERNATING: &str = "
    1 c1/n1 write a 1 : 1000 1010 ok by n1
    2 c2/n2 write a 2 : 1100 1110 ok by n2
    1 c1/n1 write a 3 : 1200 1210 ok by n1";

const FOLLOWER_WRITES: &str = "
    say n3 follows - : 0
    polls n3 : 100 3000
    3 c3/n3 write b 1 : 1000 1010 ok by n3";

fn check(parts: &[&str]) -> Report {
    let events = parse(&parts.join("\n"));
    SplitBrain.check(&Run::new(&events, false).unwrap(), &Settings::default())
}

#[test]
fn verdicts() {
    let other_keys = ALTERNATING.replace("write a 2", "write b 2");
    let unacknowledged = ALTERNATING.replace("1210 ok by n1", "1210 info timeout");
    let concurrent = ALTERNATING.replace("1100 1110", "1100 1205");
    // n1 is last seen to lead at 1250 or later. Its last write may have been forwarded to n2.
    let late_poll = TWO_LEADERS.replace("n1 : 100 3000", "n1 : 100 1300\nsay n1 follows - : 2500");
    let one_shard = "shard n1 x : 0\nshard n2 x : 0";
    let two_shards = "shard n1 x : 0\nshard n2 y : 0";
    let redirected = "4 c3/n3 write c 1 : 1000 1010 ok by n2";
    let same_term = "say n1 leads 1 : 0\nsay n2 leads 1 : 0";
    let unpolled = "say n1 leads - : 0\nsay n2 leads - : 0";
    let cases: &[(&str, &[&str], Verdict)] = &[
        ("two leaders alternate", &[TWO_LEADERS, ALTERNATING], Invalid),
        ("the old leader acknowledges nothing more", &[TWO_LEADERS, &unacknowledged], Valid),
        ("the writes are concurrent", &[TWO_LEADERS, &concurrent], Valid),
        ("a poll sees the demotion late", &[&late_poll, ALTERNATING], Valid),
        ("different keys may be different shards", &[TWO_LEADERS, &other_keys], Valid),
        ("different keys in one declared shard", &[TWO_LEADERS, one_shard, &other_keys], Invalid),
        ("one leader per shard", &[TWO_LEADERS, two_shards, ALTERNATING], Valid),
        ("each shard counts its own terms", &[same_term, two_shards], Valid),
        ("one shard, one term", &[same_term, one_shard], Invalid),
        ("the client may hide the node that answered", &[TWO_LEADERS, ALTERNATING, FOLLOWER_WRITES], Unknown),
        ("the client names the node", &[TWO_LEADERS, ALTERNATING, FOLLOWER_WRITES, redirected], Invalid),
        ("no polls recorded, long overlap", &[unpolled, ALTERNATING, "phase final : 3000"], Invalid),
        ("no polls recorded, overlap within their delay", &[unpolled, ALTERNATING, "say n1 follows - : 2000"], Valid),
    ];
    for (name, parts, verdict) in cases {
        let report = check(parts);
        assert_eq!(report.verdict, *verdict, "{name}: {report:#?}");
    }
}

#[test]
fn the_counterexample_is_three_writes() {
    let report = check(&[TWO_LEADERS, ALTERNATING]);
    assert_eq!(report.core, [0, 1, 2]);
    assert_eq!(report.coverage[0].to_string(), "3 of 3 writes attributed");
}

#[test]
fn no_claim_is_made_about_writes_that_were_not_read_back() {
    let writes = "say n1 leads 1 : 0
        1 c1/n1 write a 1 : 10 20 ok by n1 term 1
        1 c1/n1 write b 1 : 30 40 ok by n1 term 1
        phase final : 100";
    assert_eq!(check(&[writes]).summary, "No two nodes acted as leader at once.");
    assert_eq!(
        check(&[writes, "2 c1/n1 read b : 110 120 ok 1"]).summary,
        "No two nodes acted as leader at once. Final reads show no loss among 1 acknowledged write."
    );
}

#[test]
fn a_custom_operation_conflicts_unless_it_is_known_to_read() {
    for (name, declared, verdict) in [
        ("bump", None, Unknown),
        ("bump", Some(true), Invalid),
        ("bump", Some(false), Valid),
        ("increment", None, Invalid),
        ("get", None, Valid),
    ] {
        let mut events = parse(&[TWO_LEADERS, ALTERNATING].join("\n"));
        for event in &mut events {
            if let EventKind::Invoke(Invocation { op, .. }) | EventKind::Complete(Completion { op, .. }) =
                &mut event.kind
            {
                op.f = Function::named(name);
            }
        }
        let checker = CustomSplitBrain { updates: [(name, declared)].into() };
        let report = checker.check(&Run::new(&events, false).unwrap(), &Settings::default());
        assert_eq!(report.verdict, verdict, "{name} {declared:?}");
    }
}
