//! Explanations of each anomaly.

use duress_isolation::notation::{history, parse};
use duress_isolation::{AnomalyExplainer, Limits, PLANTED, TransactionKind, check, operations, read};

/// Renders the full report for a small history.
fn explanation(kind: TransactionKind, transactions: &str) -> String {
    let small = history(kind, &parse(transactions).unwrap()).unwrap();
    let operations = operations(&small);
    let read = read(&operations, kind, true).unwrap();
    let report = check(&read.history, Limits::default(), false);
    let locate = |transaction: u32| format!("line {}", operations[transaction as usize].invoked.line);
    let describe = |transaction: u32| {
        let operation = &operations[transaction as usize];
        operation.result.as_ref().unwrap_or(&operation.op.value).to_string()
    };
    let explainer = AnomalyExplainer::new(&read, &locate, &describe);
    let names =
        |levels: Vec<duress_isolation::Level>| levels.iter().map(|level| level.name()).collect::<Vec<_>>().join(", ");
    let mut text =
        format!("holds {}; violated {}\n", names(report.holds.strongest()), names(report.violated.weakest()));
    for anomaly in &report.anomalies {
        let explanation = explainer.explain(anomaly);
        text.push_str(&format!("{}\n", explanation.headline));
        explanation.lines.iter().for_each(|line| text.push_str(&format!("  {line}\n")));
        for (from, to, reason) in explainer.draw(anomaly).map(|(_, arrows)| arrows).unwrap_or_default() {
            text.push_str(&format!("  T{} -> T{}: {reason}\n", from + 1, to + 1));
        }
    }
    text
}

#[test]
fn every_anomaly_is_explained() {
    let mut all = String::new();
    for planted in PLANTED {
        let registers = planted.violates.1.map(|_| TransactionKind::Register);
        for kind in std::iter::once(TransactionKind::ListAppend).chain(registers) {
            let explanation = explanation(kind, planted.transactions);
            let has = |start: &str| explanation.lines().any(|line| line.starts_with(start));
            assert!(has("  T1: ") && has("  - "), "{} of {kind:?}:\n{explanation}", planted.name);
            all.push_str(&format!("## {} of {kind:?}\n\n{explanation}\n", planted.name));
        }
    }
    insta::assert_snapshot!(all);
}

/// Transactions with missing read results or duplicate writes are rejected.
#[test]
fn rejects_missing_results_and_duplicate_writes() {
    let parse_ops =
        |transactions: &str| operations(&history(TransactionKind::ListAppend, &parse(transactions).unwrap()).unwrap());
    let refused = |operations: &[duress_core::history::Operation]| {
        let error = read(operations, TransactionKind::ListAppend, true).expect_err("the history is rejected");
        (error.operation, error.why)
    };
    let mut silent = parse_ops("a 0-1: x+1\nb 2-3: x=[]");
    silent[1].result = None;
    let (at, reason) = refused(&silent);
    assert!(at == 1 && reason.contains("its reads have no results"), "{at}: {reason}");
    let mut twice = parse_ops("a 0-1: x+1\nb 2-3: y+1");
    (twice[1].op, twice[1].result) = (twice[0].op.clone(), twice[0].result.clone());
    let (at, reason) = refused(&twice);
    assert!(at == 1 && reason.contains("already"), "{at}: {reason}");
}
