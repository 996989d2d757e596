//! The table of quantities that nodes measure.

use duress_checker_api::{Checker, Run, Settings};
use duress_core::history::{Event, EventKind, Fact, Time};
use duress_health::stats::{MEASUREMENTS, Stats};

/// The rows for these `measures` facts, whose values are JSON.
fn rows(facts: &[&str]) -> Vec<String> {
    let event = |json: &&str| {
        let fact = Fact { node: "n1".into(), what: "measures".into(), value: serde_json::from_str(json).unwrap() };
        Event { time: Time(0), kind: EventKind::Fact(fact) }
    };
    let events: Vec<Event> = facts.iter().map(event).collect();
    let report = Stats { min_ok: 0 }.check(&Run::new(&events, false).unwrap(), &Settings::default());
    let tables = report.tables.iter().filter(|table| table.title == MEASUREMENTS);
    tables.flat_map(|table| &table.rows).map(|row| row.join(" | ")).collect()
}

#[test]
fn samples_are_averaged_with_their_predictions() {
    let facts = [r#"{"name": "hops", "value": 2, "expected": 2.5}"#, r#"{"name": "hops", "value": 4, "expected": 3}"#];
    assert_eq!(rows(&facts), ["hops | 2 | 3 | ± 2.58 | 4 | 2.75"]);
}

#[test]
fn reports_about_one_subject_form_one_sample() {
    let facts = [
        r#"{"name": "reach", "value": 1, "sum-of": 7, "at-most": 9}"#,
        r#"{"name": "reach", "value": 2, "sum-of": 7, "at-most": 9}"#,
        r#"{"name": "rounds", "value": 5, "max-of": 7}"#,
        r#"{"name": "rounds", "value": 3, "max-of": 7}"#,
    ];
    assert_eq!(rows(&facts), ["reach | 1 | 3 | - | 3 | ≤ 9", "rounds | 1 | 5 | - | 5 | -"]);
}

#[test]
fn other_facts_of_that_name_are_not_samples() {
    assert_eq!(rows(&["7", r#"{"name": "hops"}"#, r#"{"name": "hops", "value": "many"}"#]), [""; 0]);
}
