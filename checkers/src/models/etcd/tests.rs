//! Histories in the spelling of etcd's `operations.json`.

use duress_history::formats::{Options, read};

use super::*;
use crate::Verdict::{self, Invalid, Unknown, Valid};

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
    let (pairs, count) = (found.map(pair).unwrap_or_default(), usize::from(found.is_some()));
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

/// Checks operations that two clients issue in turn.
fn verdict(exchanges: &[Exchange]) -> Verdict {
    let record = |(at, (input, output)): (usize, &Exchange)| {
        let (client, call, end) = (at % 2, at * 10, at * 10 + 5);
        format!(r#"{{"ClientId":{client},"Input":{{{input}}},"Call":{call},"Output":{{{output}}},"Return":{end}}}"#)
    };
    let text: String = exchanges.iter().enumerate().map(record).collect();
    let history = read(text.as_bytes(), &Options::default()).unwrap();
    Etcd.judge(&Run::imported(&history), &Settings { certify: true, ..Settings::default() }).verdict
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
        assert_eq!(verdict(&exchanges), expected, "{name}");
    }
}
