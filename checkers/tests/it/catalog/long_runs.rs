//! Runs that are long enough for concurrent checkers, or too long for the memory budget.

use duress_checker_api::{Checker, Examiner, Run, RunView, Settings, Verdict, run_checker};
use duress_checker_fixtures::parse;
use duress_core::history::packed::PackedRun;
use duress_core::history::{Event, jsonl};

/// A write and `count` reads of it, with the `other` lines.
fn events(count: usize, other: &str) -> Vec<Event> {
    let reads = (1..=count).map(|at| format!("1 c1/n1 read x : {} {} ok 1 by n1 term 1\n", 2 * at, 2 * at + 1));
    parse(&format!("1 c1/n1 write x 1 : 0 1 ok by n1 term 1\n{}{other}", String::from_iter(reads)))
}

fn checkers() -> Vec<Box<dyn Checker>> {
    duress_catalog::for_run(vec![Box::new(duress_catalog::named("linearizable").unwrap())], true, 1)
}

#[test]
fn concurrent_checkers_report_in_their_order() {
    let packed: PackedRun = events(51_000, "2 c1/n1 read x : 5 6 ok 7").into_iter().collect();
    let run = RunView::packed(&packed).unwrap();
    let settings = Settings::default();
    let in_turn = checkers().into_iter().map(|checker| run_checker(checker.as_ref(), &run, &settings));
    let results = Examiner::new(checkers()).decide(&run, &settings).results;
    assert_eq!(results.verdict, Verdict::Invalid);
    assert_eq!(serde_json::json!(results.reports), serde_json::json!(Vec::from_iter(in_turn)));
}

#[test]
fn a_violation_that_needs_no_operations_survives_the_memory_budget() {
    for (other, violations) in [("", &[][..]), ("say n1 leads 1 : 1\nsay n2 leads 1 : 150", &["split-brain"])] {
        let events = events(100, other);
        let mut text = Vec::new();
        events.iter().for_each(|event| jsonl::write(event, &mut text).unwrap());
        let packed = PackedRun::read(&mut &text[..], 4096).unwrap().unwrap();
        let examiner = Examiner::new(checkers());
        let decision = examiner.decide(RunView::packed(&packed).unwrap(), &Settings::default());
        let whole = examiner.decide(&Run::new(&events, false).unwrap(), &Settings::default());
        for decision in [&decision, &whole] {
            assert!(decision.violations.iter().map(|violation| &violation.checker).eq(violations), "{decision:?}");
        }
        assert_eq!(decision.results.verdict, if other.is_empty() { Verdict::Unknown } else { Verdict::Invalid });
        assert!(decision.results.reports[0].checker == "history" && decision.unmet.len() == 1, "{decision:?}");
    }
}
