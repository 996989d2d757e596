//! Histories in the spelling of etcd's `operations.json`.

use duress_checker_api::Verdict::{Invalid, Unknown, Valid};
use duress_checker_api::{Budget, Initial};
use duress_core::history::Imported;
use duress_formats::{Options, read};
use proptest::prelude::*;

use super::*;
use crate::checker::decode;

type Exchange = (String, String);

fn txn(conditions: &str, step: &str, response: &str, revision: i64) -> Exchange {
    let txn = format!(r#"{{"Conditions":{conditions},"OperationsOnSuccess":[{step}],"OperationsOnFailure":null}}"#);
    (
        format!(r#""Type":"txn","Range":null,"Txn":{txn}"#),
        format!(r#""Txn":{response},"Revision":{revision},"Error":"""#),
    )
}

fn put_if(conditions: &str, value: &str, lease: i64, revision: i64) -> Exchange {
    let step =
        format!(r#"{{"Type":"put-operation","Put":{{"Key":"k","Value":{{"Value":"{value}"}},"LeaseID":{lease}}}}}"#);
    txn(conditions, &step, r#"{"Failure":false,"Results":[{"KVs":null,"Count":0,"Deleted":0}]}"#, revision)
}

fn put(value: &str, revision: i64) -> Exchange {
    put_if("null", value, 0, revision)
}

/// A read of the prefix `k` at the revision `at`. `found` is the value and its revision.
fn get(at: i64, found: Option<(&str, i64)>, revision: i64) -> Exchange {
    let pair = |(value, written)| format!(r#"{{"Key":"k","Value":{{"Value":"{value}"}},"ModRevision":{written}}}"#);
    let pairs = found.map(pair).unwrap_or_default();
    let count = usize::from(found.is_some());
    (
        format!(r#""Type":"range","Range":{{"Start":"k","End":"l","Limit":0,"Revision":{at}}},"Txn":null"#),
        format!(r#""Range":{{"KVs":[{pairs}],"Count":{count}}},"Revision":{revision},"Error":"""#),
    )
}

fn other(kind: &str, body: &str, revision: i64) -> Exchange {
    (format!(r#""Type":"{kind}","Txn":null,{body}"#), format!(r#""Revision":{revision},"Error":"""#))
}

fn timed_out((input, _): Exchange) -> Exchange {
    (input, r#""Txn":null,"Revision":0,"Error":"context deadline exceeded""#.into())
}

/// The operations as two clients issue them in turn.
fn history(exchanges: &[Exchange]) -> Imported {
    let record = |(at, (input, output)): (usize, &Exchange)| {
        let client = at % 2;
        let call = at * 10;
        let end = at * 10 + 5;
        format!(r#"{{"ClientId":{client},"Input":{{{input}}},"Call":{call},"Output":{{{output}}},"Return":{end}}}"#)
    };
    let text: String = exchanges.iter().enumerate().map(record).collect();
    read(text.as_bytes(), &Options::default()).unwrap()
}

fn check(exchanges: &[Exchange]) -> Report {
    Etcd.check(&Run::imported(&history(exchanges)), &Settings { certify: true, ..Settings::default() })
}

#[test]
fn reports_get_their_verdicts() {
    let if_at = |revision: i64| format!(r#"[{{"Key":"k","ExpectedRevision":{revision}}}]"#);
    let grant = || other("leaseGrant", r#""LeaseGrant":{"LeaseID":7}"#, 1);
    let revoke = || other("leaseRevoke", r#""LeaseRevoke":{"LeaseID":7}"#, 3);
    let compact = other("compact", r#""Compact":{"Revision":3}"#, -1);
    let cases = [
        ("fresh read", vec![put("a", 2), put("b", 3), get(0, Some(("b", 3)), 3)], Valid),
        ("stale read", vec![put("a", 2), put("b", 3), get(0, Some(("a", 2)), 3)], Invalid),
        ("revision used twice", vec![put("a", 2), put("b", 2)], Invalid),
        ("read of the past", vec![put("a", 2), put("b", 3), get(2, Some(("a", 2)), 3)], Valid),
        ("wrong past", vec![put("a", 2), put("b", 3), get(2, Some(("b", 3)), 3)], Invalid),
        ("compacted past", vec![put("a", 2), put("b", 3), compact, get(2, Some(("a", 2)), 3)], Invalid),
        ("condition holds", vec![put("a", 2), put_if(&if_at(2), "b", 0, 3), get(0, Some(("b", 3)), 3)], Valid),
        ("condition ignored", vec![put("a", 2), put_if(&if_at(0), "b", 0, 3)], Invalid),
        ("timeout took effect", vec![timed_out(put("a", 0)), get(0, None, 1), get(0, Some(("a", 2)), 2)], Valid),
        ("lease revoked", vec![grant(), put_if("null", "a", 7, 2), revoke(), get(0, None, 3)], Valid),
        ("key outlives lease", vec![grant(), put_if("null", "a", 7, 2), revoke(), get(0, Some(("a", 2)), 3)], Invalid),
        ("other clients missing", vec![put("a", 40), get(0, Some(("x", 44)), 44)], Unknown),
        ("unsupported request", vec![put("a", 2), other("snapshot", r#""Range":null"#, 2)], Unknown),
    ];
    for (name, exchanges, expected) in cases {
        assert_eq!(check(&exchanges).verdict, expected, "{name}");
    }
}

#[test]
fn a_stale_read_is_shown_with_the_write_that_it_missed() {
    let report = check(&[put("a", 2), put("b", 3), get(0, Some(("a", 2)), 3)]);
    let expected = [
        r#"  client 1, called at 10: put("k", "b") -> revision 3"#,
        r#"  client 0, called at 20: range("k", "l") -> "k" = "a" @2, revision 3"#,
    ];
    assert_eq!(report.explanation[1..], expected);
}

#[test]
fn many_timeouts_are_decided() {
    // Every other put took effect. The last read finds the key missing, which no two operations contradict.
    let mut exchanges = vec![get(0, None, 1)];
    exchanges.extend((0..60).map(|value| timed_out(put(&value.to_string(), 0))));
    exchanges.extend((2..32).map(|revision| get(0, Some((&(62 - 2 * revision).to_string(), revision)), revision)));
    assert_eq!(check(&exchanges).verdict, Valid);
    exchanges.push(get(0, None, 31));
    assert_eq!(check(&exchanges).verdict, Invalid);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(200))]

    /// Runs requests on one key, loses some responses and falsifies others.
    #[test]
    fn pruning_agrees_with_the_plain_search(steps in prop::collection::vec((0..6u8, 0..3i64, 0..8u8), 1..8)) {
        let mut versions: Vec<Option<(String, i64)>> = vec![None];
        let mut exchanges = Vec::new();
        for (kind, value, lie) in steps {
            let revision = versions.len() as i64;
            let value = value.to_string();
            let seen = versions[versions.len().saturating_sub(if lie == 0 { 2 } else { 1 })].clone();
            let shift = i64::from(lie == 1);
            let condition = format!(r#"[{{"Key":"k","ExpectedRevision":{}}}]"#, seen.as_ref().map_or(0, |seen| seen.1));
            let delete = r#"{"Type":"delete-operation","Delete":{"Key":"k"}}"#;
            exchanges.push(match kind {
                0 => put_if(&condition, &value, 0, revision + 1 - shift),
                1 | 2 => timed_out(put(&value, 0)),
                3 => timed_out(txn("null", delete, "null", 0)),
                _ => get(0, seen.as_ref().map(|(value, at)| (value.as_str(), *at)), revision + shift),
            });
            match kind {
                0 | 1 => versions.push(Some((value, revision + 1))),
                3 if seen.is_some() => versions.push(None),
                _ => {}
            }
        }
        let history = history(&exchanges);
        let Ok(calls) = decode::read(&Etcd, &(&Run::imported(&history)).into(), &Initial::Usual) else { panic!("unreadable") };
        let entries = &calls.parts[0].entries;
        let budget = Budget::default();
        let is_valid = |outcome| matches!(outcome, crate::search::Outcome::Linearizable { .. });
        let expected = is_valid(wgl::search(Etcd.initial(), entries, &budget));
        let pruned = Etcd.search(entries, Deadline::after(budget.time), budget.memory_bytes, false);
        prop_assert_eq!(is_valid(pruned), expected);
        prop_assert!(!expected || Etcd.monitor(entries).is_none());
    }
}
