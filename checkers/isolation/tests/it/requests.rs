//! Requests beyond one level: Elle's models, prohibited and allowed anomalies, key orders, repeated values, budgets.

use std::time::Instant;

use duress_core::history::{Function, Operation, Value};
use duress_core::seed::Seed;
use duress_isolation::notation::{ParsedStep, ParsedTransaction, history, parse};
use duress_isolation::{
    Decision, Effort, KeyOrder, Level, Levels, TransactionKind, Undecided, Verdict, decide, operations, read_any,
    verify,
};

use crate::{oracle, random};

const LISTS: TransactionKind = TransactionKind::ListAppend;
const REGISTERS: TransactionKind = TransactionKind::Register;

/// The operations of some transactions, with each key and value as written there.
pub(crate) fn written(kind: TransactionKind, parsed: &[ParsedTransaction]) -> Vec<Operation> {
    let without_steps: Vec<ParsedTransaction> =
        parsed.iter().map(|parsed| ParsedTransaction { steps: Vec::new(), ..parsed.clone() }).collect();
    let mut operations = operations(&history(kind, &without_steps).unwrap());
    for (operation, parsed) in operations.iter_mut().zip(parsed) {
        let step = |note: &ParsedStep| {
            let (verb, key, value) = match (note, kind) {
                (ParsedStep::Write(key, value), LISTS) => ("append", key, Value::Int(*value)),
                (ParsedStep::Write(key, value), REGISTERS) => ("w", key, Value::Int(*value)),
                (ParsedStep::Read(key, all), LISTS) => {
                    ("r", key, Value::Vector(all.iter().copied().map(Value::Int).collect()))
                }
                (ParsedStep::Read(key, all), REGISTERS) => {
                    ("r", key, all.last().copied().map_or(Value::Nil, Value::Int))
                }
            };
            Value::Vector(vec![Value::keyword(verb), Value::Keyword(key.as_str().into()), value])
        };
        operation.op.value = Value::Vector(parsed.steps.iter().map(step).collect());
        operation.result = operation.result.as_ref().map(|_| operation.op.value.clone());
    }
    operations
}

/// A request from words: a level, `+anomaly` to prohibit, `-anomaly` to allow, or a key order.
pub(crate) fn request(spec: &str) -> Levels {
    spec.split(' ').fold(Levels::default(), |all, token| match token.split_at(1) {
        ("+", name) => all.prohibiting(name.parse().unwrap()),
        ("-", name) => all.allowing(name.parse().unwrap()),
        _ if token == "sequential-keys" => all.assuming(KeyOrder::Sequential),
        _ if token == "linearizable-keys" => all.assuming(KeyOrder::Linearizable),
        _ => all.union(Levels::named(token).unwrap_or_else(|| panic!("{token} is not a level"))),
    })
}

fn decision(kind: TransactionKind, operations: &[Operation], request: Levels) -> Decision {
    let mut read = read_any(operations, kind, true, &|_, _| None).unwrap();
    let decision = decide(&mut read, request, Effort::new(None, 1 << 30, false));

    for anomaly in &decision.report.anomalies {
        assert_eq!(verify(&read.history, anomaly), Ok(()), "{anomaly:?} in {operations:?}");
    }
    decision
}

/// Checks the outcome of each request: `valid`, `unknown`, or the first violation's name.
#[track_caller]
fn expect(kind: TransactionKind, transactions: &str, cases: &[(&str, &str)]) {
    let operations = written(kind, &parse(&transactions.replace(';', "\n")).unwrap());
    for (spec, expected) in cases {
        let decision = decision(kind, &operations, request(spec));
        let outcome = match decision.verdict {
            Verdict::Valid => "valid".to_string(),
            Verdict::Unknown(_) => "unknown".to_string(),
            Verdict::Invalid => decision.report.anomalies[decision.violations[0]].name(),
        };
        assert_eq!(outcome, *expected, "{spec}: {decision:?}");
    }
}

#[test]
fn every_model_of_elle_accepts_a_serial_history() {
    let names = "1SR PL-1 PL-2 PL-2+ PL-2.99 PL-2L PL-3 PL-3U PL-CS PL-FCV PL-MSR PL-SI PL-SS PRAM causal causal-cerone \
        conflict-serializable consistent-view cursor-stability forward-consistent-view linearizable monotonic-atomic-view \
        monotonic-reads monotonic-snapshot-read monotonic-view monotonic-writes parallel-snapshot-isolation prefix \
        read-atomic read-committed read-uncommitted read-your-writes repeatable-read sequential serializable \
        session-serializable snapshot-isolation strict-serializable strong-PL-1 strong-PL-2 strong-read-committed \
        strong-read-uncommitted strong-serializable strong-session-PL-1 strong-session-PL-2 strong-session-read-committed \
        strong-session-read-uncommitted strong-session-serializable strong-session-snapshot-isolation \
        strong-snapshot-isolation update-atomic update-serializable view-serializable writes-follow-reads";
    let cases: Vec<(&str, &str)> = names.split(' ').map(|name| (name, "valid")).collect();
    for kind in [LISTS, REGISTERS] {
        expect(kind, "a 0-1: x+1; b 2-3: x=[1] x+2; a 4-5: x=[1 2]", &cases);
    }
}

#[test]
fn cerones_models_ignore_sessions() {
    let valid =
        ["causal-cerone", "prefix", "parallel-snapshot-isolation", "strong-read-committed"].map(|it| (it, "valid"));
    for kind in [LISTS, REGISTERS] {
        expect(kind, "a 0-1: x+1; a 2-3: x=[]", &valid);
        expect(
            kind,
            "a 0-1: x+1; a 2-3: x=[]",
            &[("strong-session-psi", "fractured-read-process"), ("read-your-writes", "unknown")],
        );
        let transitive = "a 0-9: x+1; b 1-8: x=[1] y+1; c 2-7: y=[1] x=[]";
        expect(kind, transitive, &[("read-atomic", "valid"), ("causal-cerone", "causality-violation")]);
    }
}

#[test]
fn strong_read_committed_orders_dependencies() {
    for kind in [LISTS, REGISTERS] {
        let cases =
            [("rc", "valid"), ("strong-read-uncommitted", "valid"), ("strong-session-read-committed", "G1c-process")];
        expect(kind, "a 0-1: x=[1]; a 2-3: x+1", &cases);
        let cases = [("strong-session-read-committed", "valid"), ("strong-read-committed", "G1c-realtime")];
        expect(kind, "a 0-1: x=[1]; b 2-3: x+1", &cases);
    }
    let cases = [("strong-session-read-uncommitted", "valid"), ("strong-read-uncommitted", "G0-realtime")];
    expect(LISTS, "a 0-1: x+1; b 2-3: x+2; c 4-5: x=[2 1]", &cases);
    expect(REGISTERS, "a 0-1: x=[2] x+1; b 2-3: x+2", &cases);
}

#[test]
fn anomalies_can_be_prohibited_and_allowed() {
    for kind in [LISTS, REGISTERS] {
        let write_skew = "a 0-2: x=[] y+1; b 1-3: y=[] x+1";
        expect(kind, write_skew, &[("rc +G-single", "valid"), ("rc +G2", "G2-item"), ("strict -G2-item", "valid")]);
        expect(kind, write_skew, &[("none +G1", "valid"), ("ser -G-single", "G2-item")]);
        expect(
            kind,
            "a 0-1!: x+1; b 2-3: x=[1]",
            &[("ru +G1a", "G1a"), ("strict -G1a", "valid"), ("ru +G2", "unknown")],
        );
        let buffered = "a 0-1: x+7 x=[]; b 2-3: x=[7]";
        expect(kind, buffered, &[("si", "internal"), ("si -internal", "valid")]);
        expect(kind, &format!("{buffered}; c 4-5: x=[]"), &[("strict -internal", "G-single-realtime")]);
        expect(kind, "a 0-1: x+1; a 2-3: x=[]", &[("strict -G-single", "valid")]);
        expect(kind, "a 0-1: x+1; b 2-3: x=[]", &[("strict -G-single-realtime", "valid")]);
    }
}

#[test]
fn key_orders_add_write_dependencies() {
    let stale = "a 0-1: x+1; b 2-3: x+2; c 4-5: x=[1]";
    expect(REGISTERS, stale, &[("ser", "valid"), ("ser sequential-keys", "valid"), ("ru linearizable-keys", "G0")]);
    expect(REGISTERS, "a 0-1: x+1; a 2-3: x=[]", &[("ru", "valid"), ("ru sequential-keys", "incompatible-order")]);
    // Only the order 1 < 2 makes c miss a write of a transaction that it observed.
    let skew = "a 0-1: x+1; a 2-5: x+2 y+1; c 3-4: x=[1] y=[1]";
    expect(
        REGISTERS,
        skew,
        &[("si", "valid"), ("rc sequential-keys", "valid"), ("si sequential-keys", "fractured-read")],
    );
    expect(REGISTERS, "a 0-4: x+1; b 1-3: x+2; c 5-6: x=[2]", &[("strict linearizable-keys", "valid")]);
}

#[test]
fn repeated_values_are_decided() {
    for kind in [LISTS, REGISTERS] {
        expect(kind, "a 0-1!: x+1; a 2-3: x+1; b 4-5: x=[1]", &[("strict", "valid"), ("ru", "valid")]);
        expect(kind, "a 0-1!: x+1; a 2-3!: x+1; b 4-5: x=[1]", &[("rc", "G1a")]);
        expect(kind, "a 0-1: x+1; a 2-3: x+2; a 4-5: x+1; b 6-7: x=[1 2 1]", &[("strict", "valid")]);
    }
    let stale = "a 0-1: x+1; a 2-3: x+1; a 4-5: x+2; a 6-7: x=[1]";
    expect(REGISTERS, stale, &[("ser", "valid"), ("causal", "causality-violation-process")]);
}

/// Registers: a history with few distinct values is valid exactly if the oracle accepts some choice of writers.
#[test]
fn repeated_values_agree_with_all_attributions() {
    fn union(parsed: &mut [ParsedTransaction], reads: &[(usize, usize, Vec<i64>)]) -> Levels {
        let Some(((at, step, candidates), rest)) = reads.split_first() else {
            return oracle::levels(&history(REGISTERS, parsed).unwrap());
        };
        candidates.iter().fold(Levels::default(), |all, candidate| {
            if let ParsedStep::Read(_, values) = &mut parsed[*at].steps[*step] {
                *values = vec![*candidate];
            }
            all.union(union(parsed, rest))
        })
    }
    let mut ambiguous = 0;
    for seed in 0..150 {
        let mut unique = random::noted(Seed(seed));
        let mut merged = unique.clone();
        let mut reads = Vec::new();
        for (at, parsed) in merged.iter_mut().enumerate() {
            for (step, note) in parsed.steps.iter_mut().enumerate() {
                match note {
                    ParsedStep::Write(_, value) => *value %= 2,
                    ParsedStep::Read(key, values) => {
                        let Some(value) = values.last_mut() else { continue };
                        *value %= 2;
                        let same = unique.iter().flat_map(|parsed| &parsed.steps).filter_map(|note| match note {
                            ParsedStep::Write(other, written) if other == key && written % 2 == *value => {
                                Some(*written)
                            }
                            _ => None,
                        });
                        reads.push((at, step, same.collect::<Vec<i64>>()));
                    }
                }
            }
        }
        if !(1..=8).contains(&reads.iter().map(|(.., candidates)| candidates.len()).product::<usize>()) {
            continue;
        }
        let truth = union(&mut unique, &reads);
        let operations = written(REGISTERS, &merged);
        for level in Level::ALL {
            let decision = decision(REGISTERS, &operations, Levels::single(level));
            let expected = if truth.contains(level) { Verdict::Valid } else { Verdict::Invalid };
            assert_eq!(decision.verdict, expected, "{level}:\n{}", random::text(&merged));
            ambiguous += usize::from(decision.ambiguous);
        }
    }
    assert!(ambiguous > 100, "only {ambiguous} checks had a choice");
}

#[test]
fn a_write_may_restore_the_initial_value() {
    let operations = written(REGISTERS, &parse("a 0-1: x=[0] x+1\na 2-3: x=[1] x+0\nb 4-5: x=[0]").unwrap());
    for (initial, verdict) in [(0, Verdict::Valid), (5, Verdict::Invalid)] {
        let mut read = read_any(&operations, REGISTERS, true, &|_, _| Some(Value::Int(initial))).unwrap();
        assert_eq!(decide(&mut read, request("strict"), Effort::new(None, 1 << 30, false)).verdict, verdict);
    }
}

#[test]
fn short_reads_and_operations_without_data_are_accepted() {
    let mut operations = written(LISTS, &parse("a 0-1:\na 2-3: x+1\nb 4-5: x=[]").unwrap());
    (operations[0].op.f, operations[0].op.value, operations[0].result) = (Function::named("init"), Value::Nil, None);
    operations[2].result = Some("[[:r :x]]".parse().unwrap());
    let decision = decision(LISTS, &operations, request("strict"));
    assert_eq!((decision.verdict, decision.report.committed), (Verdict::Invalid, 2));
    operations[0].op.value = Value::Int(5);
    assert_eq!(read_any(&operations, LISTS, true, &|_, _| None).unwrap_err().operation, 0);
}

#[test]
fn the_limit_that_ends_a_search_is_named() {
    // A write skew, which shows only after the search has ordered the writes.
    let skew = "a 0-1: x+1 y+1\nb 2-5: x=[1] y=[1] x+2\nc 3-4: x=[1] y=[1] y+2";
    let operations = written(REGISTERS, &parse(skew).unwrap());
    let verdict = |until, memory| {
        let mut read = read_any(&operations, REGISTERS, true, &|_, _| None).unwrap();
        decide(&mut read, request("ser"), Effort::new(until, memory, false)).verdict
    };
    assert_eq!(verdict(None, 1 << 20), Verdict::Invalid);
    assert_eq!(verdict(Some(Instant::now()), 1 << 20), Verdict::Unknown(Undecided::Time));
    assert_eq!(verdict(None, 0), Verdict::Unknown(Undecided::Memory));
}
