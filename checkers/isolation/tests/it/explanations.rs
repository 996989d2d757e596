//! Explanations of each anomaly.

use duress_isolation::notation::{history, parse};
use duress_isolation::{Kind, Limits, PLANTED, Story, check, operations, read};

/// Renders the full report for a small history.
fn told(kind: Kind, transactions: &str) -> String {
    let small = history(kind, &parse(transactions).unwrap()).unwrap();
    let operations = operations(&small);
    let read = read(&operations, kind, true).unwrap();
    let report = check(&read.history, Limits::default(), false);
    let place = |transaction: u32| format!("line {}", operations[transaction as usize].invoked.line);
    let words = |transaction: u32| {
        let operation = &operations[transaction as usize];
        operation.result.as_ref().unwrap_or(&operation.op.value).to_string()
    };
    let story = Story::new(&read, &place, &words);
    let names =
        |levels: Vec<duress_isolation::Level>| levels.iter().map(|level| level.name()).collect::<Vec<_>>().join(", ");
    let mut text =
        format!("holds {}; violated {}\n", names(report.holds.strongest()), names(report.violated.weakest()));
    for anomaly in &report.anomalies {
        let told = story.tell(anomaly);
        text.push_str(&format!("{}\n", told.headline));
        told.lines.iter().for_each(|line| text.push_str(&format!("  {line}\n")));
        for (from, to, why) in story.draw(anomaly).map(|(_, arrows)| arrows).unwrap_or_default() {
            text.push_str(&format!("  T{} -> T{}: {why}\n", from + 1, to + 1));
        }
    }
    text
}

#[test]
fn every_anomaly_has_its_story() {
    let mut all = String::new();
    for planted in PLANTED {
        let registers = planted.violates.1.map(|_| Kind::Register);
        for kind in std::iter::once(Kind::ListAppend).chain(registers) {
            let told = told(kind, planted.transactions);
            let has = |start: &str| told.lines().any(|line| line.starts_with(start));
            assert!(has("  T1: ") && has("  - "), "{} of {kind:?}:\n{told}", planted.name);
            all.push_str(&format!("## {} of {kind:?}\n\n{told}\n", planted.name));
        }
    }
    insta::assert_snapshot!(all);
}

/// Transactions with missing read results or duplicate writes are rejected.
#[test]
fn what_tells_too_little_is_refused() {
    let of = |transactions: &str| operations(&history(Kind::ListAppend, &parse(transactions).unwrap()).unwrap());
    let refused = |operations: &[duress_core::history::Operation]| {
        let unfit = read(operations, Kind::ListAppend, true).expect_err("it is refused");
        (unfit.operation, unfit.why)
    };
    let mut silent = of("a 0-1: x+1\nb 2-3: x=[]");
    silent[1].result = None;
    let (at, why) = refused(&silent);
    assert!(at == 1 && why.contains("not said what it read"), "{at}: {why}");
    let mut twice = of("a 0-1: x+1\nb 2-3: y+1");
    (twice[1].op, twice[1].result) = (twice[0].op.clone(), twice[0].result.clone());
    let (at, why) = refused(&twice);
    assert!(at == 1 && why.contains("already"), "{at}: {why}");
}
