//! The verifier and the minimizer under assumed key orders and commit timestamps.

use duress_core::history::Operation;
use duress_core::seed::Seed;
use duress_isolation::notation::parse;
use duress_isolation::{
    AnomalyEvidence, Decision, Effort, KeyOrder, Level, Levels, TransactionHistory, TransactionKind, decide, read_any,
    replay, verify,
};

use crate::random;
use crate::requests::{request, written};

fn operations(text: &str) -> Vec<Operation> {
    written(TransactionKind::Register, &parse(&text.replace(';', "\n")).unwrap())
}

fn decided(operations: &[Operation], request: Levels) -> (TransactionHistory, Decision) {
    let mut read = read_any(operations, TransactionKind::Register, true, &|_, _| None).unwrap();
    let decision = decide(&mut read, request, Effort::new(None, 1 << 30, true));
    (read.history, decision)
}

#[test]
fn the_verifier_confirms_results_under_every_key_order() {
    for seed in 0..1_000 {
        let parsed = random::noted(Seed(seed));
        let operations = written(TransactionKind::Register, &parsed);
        for keys in [KeyOrder::WritesFollowReads, KeyOrder::Sequential, KeyOrder::Linearizable] {
            for level in Level::ALL {
                let (history, Decision { report, .. }) = decided(&operations, Levels::single(level).assuming(keys));
                let case = || format!("{level}, {keys:?}:\n{}", random::text(&parsed));
                for anomaly in &report.anomalies {
                    assert_eq!(verify(&history, anomaly), Ok(()), "{anomaly:?}, {}", case());
                }
                if let Some(order) = &report.order {
                    assert_eq!(replay(&history, order), Ok(()), "{}", case());
                }
                if report.holds.contains(level) {
                    assert_eq!(history.verify_level(level, None).err(), None, "{}", case());
                }
            }
        }
    }
}

#[test]
fn the_verifier_uses_exactly_the_assumed_key_order() {
    let stale = operations("a 0-1: x+1; b 2-3: x+2; c 4-5: x=[1]");
    let (sequential, _) = decided(&stale, request("ser sequential-keys"));
    let (linearizable, decision) = decided(&stale, request("ser linearizable-keys"));
    let anomaly = &decision.report.anomalies[decision.violations[0]];
    for (history, is_valid) in [(sequential, true), (linearizable, false)] {
        assert_eq!(verify(&history, anomaly).is_err(), is_valid);
        assert_eq!(replay(&history, &[1, 0, 2]).is_ok(), is_valid);
        assert_eq!(history.verify_level(Level::ReadAtomic, None).is_ok(), is_valid);
    }
}

#[test]
fn a_counterexample_that_needs_commit_timestamps_is_minimal_and_verified() {
    // A write skew between c and d, but only if x = 1 precedes x = 2. The order of y needs a search.
    let mut skew = operations("a 0-9: x+1; b 1-8: y+1; c 2-7: y=[1] x+2; d 3-6: x=[1] y=[1] y+2; e 4-5: z+1");
    let (without_timestamps, decision) = decided(&skew, request("ser"));
    assert!(decision.violations.is_empty());
    (skew[0].committed, skew[2].committed) = (Some(1), Some(2));
    let (history, decision) = decided(&skew, request("ser"));
    let anomaly = &decision.report.anomalies[decision.violations[0]];
    assert_eq!(anomaly.evidence, AnomalyEvidence::Together(vec![0, 1, 2, 3]));
    assert_eq!(verify(&history, anomaly), Ok(()));
    assert!(verify(&without_timestamps, anomaly).is_err());
}
