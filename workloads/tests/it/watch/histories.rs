//! Each anomaly, beside the similar histories that are allowed.

use duress_core::history::{Completion, EventKind, Function, Op, Outcome, Phase, Value};

use super::{History, conclusion};

/// Parses sequential operations. `OUTCOME VALUE` is a write. `SUBSCRIBER FROM ITEM...` is a poll, whose items are
/// `VALUE@REVISION`, `VALUE`, `<REVISION` for a compaction, or an outcome. The subscriber `r` is a replay, and `final`
/// starts the final phase.
fn history(script: &str) -> History {
    let json = |text: &str| Value::from_json(text).unwrap();
    let mut history = History::default();
    for line in script.split("; ") {
        if line == "final" {
            history.record(EventKind::Phase { phase: Phase::Final });
            continue;
        }
        let words: Vec<&str> = line.split(' ').collect();
        let outcome =
            [("info", Outcome::Info), ("fail", Outcome::Fail)].into_iter().find(|(name, _)| words.contains(name));
        let mut completion = history.invoke(match ["a", "b", "r"].iter().position(|name| *name == words[0]) {
            Some(id) => {
                let poll = format!(r#"{{"subscriber":{id},"from":{},"replay":{}}}"#, words[1], words[0] == "r");
                Op::new(Function::named("watch"), json(&poll))
            }
            None => Op::new(Function::Write, json(words[1])),
        });
        if completion.op.f != Function::Write && outcome.is_none() {
            let events = words[2..].iter().filter(|item| !item.starts_with('<')).map(|item| {
                let (value, revision) = item.split_once('@').unwrap_or((item, "null"));
                Value::Vector(vec![json(revision), json(value)])
            });
            let compacted = words.iter().find_map(|item| item.strip_prefix('<')).map(json).unwrap_or_default();
            completion.result = Value::record([("compacted", compacted), ("events", Value::Vector(events.collect()))]);
        }
        let outcome = outcome.map_or(Outcome::Ok, |(_, outcome)| outcome);
        history.record(EventKind::Complete(Completion { outcome, ..completion }));
    }
    history
}

#[test]
fn only_proven_anomalies_are_reported() {
    for (script, expected) in [
        ("ok 1; ok 2; a 1 1@5; a 6 2@9", "valid"),
        ("ok 1; ok 2; a 1 2@9", "lost"),
        ("ok 1; ok 2; a 1 1@5", "unknown"),
        ("ok 1; a 1 1@5; a 6 1@5", "duplicated"),
        ("ok 1; ok 2; a 1 2@5 1@6", "reordered"),
        ("info 1; info 2; a 1 2@6 1@5", "reordered"),
        ("ok 1; fail 2; a 1 1@5 2@6", "unexpected"),
        ("ok 1; a 1 1@5 2@6; ok 2", "unexpected"),
        ("ok 1; a 1 1@5; b 1 1@6", "conflicting"),
        ("info 1; info 2; a 1 1@5; b 1 2@5", "conflicting"),
        // A deletion has no value, and stands in for no write.
        ("ok 1; ok 2; a 1 1@5 null@6; a 7 2@9", "valid"),
        ("ok 1; ok 2; a 1 null@5 2@9", "lost"),
        // Only another subscriber shows that a deletion has caused an event.
        ("ok 1; ok null; ok null; ok 2; a 1 1@5 2@9", "valid"),
        ("ok 1; ok null; ok 2; a 1 1@5 2@9; b 1 1@5 null@6 2@9", "lost"),
        ("ok 1; ok null; a 1 1@5 null@6 null@6", "duplicated"),
        ("ok 1; ok null; ok 2; a 1 1@5 2@9 null@6", "reordered"),
        ("ok 1; ok null; a 1 1@5; r 5 null@5", "conflicting"),
        // A replay starts anywhere, and may end at any event.
        ("ok 1; ok 2; ok 3; a 1 1@5 2@6 3@7; r 6 2@6; r 5 1@5; r 5; r 5 <6", "valid"),
        ("ok 1; ok 2; ok 3; a 1 1@5 2@6 3@7; r 6 3@7", "lost"),
        ("ok 1; ok null; ok 2; a 1 1@5 null@6 2@7; r 6 2@7", "lost"),
        ("ok 1; ok null; ok 2; a 1 1@5 null@6 2@7; r 7 2@7", "valid"),
        ("ok 1; a 1 1@5; r 5 1@5 2@6", "unexpected"),
        // An indeterminate write may take effect late or never, but alike for all subscribers.
        ("info 1; ok 2; a 1 2@6", "valid"),
        ("info 1; ok 2; a 1 2@6 1@7", "valid"),
        ("info 1; ok 2; a 1 2@6; b 1 1@5 2@6", "lost"),
        // A compaction excuses only the revisions below it.
        ("ok 1; ok 2; a 1 <6; a 6 2@6; b 1 1@5 2@6", "valid"),
        ("ok 1; ok 2; a 1 <5; a 5 2@6; b 1 1@5 2@6", "lost"),
        ("a 1 <5; ok 1; ok 2; a 5 2@6", "lost"),
        ("ok 1; ok 2; ok 3; a 1 2@6 <9; a 9 3@9", "lost"),
        ("ok 1; final; ok 2; a 1 <6; a 6 2@6", "unknown"),
        // Feeds without revisions.
        ("ok 1; a 1; ok 2; a 1 2", "valid"),
        ("a 1; ok 1; a 1 fail; a 1; ok 2; a 1 2", "lost"),
        ("a 1; ok 1; a 1 info; a 1; ok 2; a 1 2", "valid"),
        ("a 1; b 1; info 1; info 2; a 1 1 2; b 1 2 1", "reordered"),
        // Mistakes of the client.
        (r#"ok 1; a 1 "MQ=="@5"#, "unknown"),
        (r#"ok 1; a 1 1@"5""#, "unknown"),
        ("ok 1; ok 2; a 1 1@5 2", "unknown"),
        ("ok 1; a 1 1@5; a 1 1@5", "unknown"),
        ("ok 1", "unknown"),
    ] {
        let report = history(script).check();
        assert_eq!(conclusion(&report), expected, "{script}: {report:?}");
    }
}

#[test]
fn coverage_excludes_compacted_events() {
    let coverage = history("ok 1; ok 2; ok 3; a 1 <7; a 7 3@7").check().coverage;
    assert_eq!(coverage[0].to_string(), "1 of 3 events checked");
}
