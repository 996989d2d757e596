//! The combination of reports into one verdict.

use duress_checker_api::{Checker, Class, Report, Results, Run, Settings, Verdict, check_all};
use duress_checker_fixtures::parse;
use duress_core::history::Event;
use duress_health::stats;
use duress_invariants::sets::Set;

struct Fixed(Report);

impl Checker for Fixed {
    fn name(&self) -> &'static str {
        "fixed"
    }
    fn about(&self) -> &'static str {
        "returns a fixed report"
    }
    fn check(&self, _: &Run<'_>, _: &Settings) -> Report {
        self.0.clone()
    }
}

struct Panics;

impl Checker for Panics {
    fn name(&self) -> &'static str {
        "panics"
    }
    fn about(&self) -> &'static str {
        "panics"
    }
    fn check(&self, run: &Run<'_>, _: &Settings) -> Report {
        panic!("operation {} is odd", run.operations.len())
    }
}

fn results(checkers: Vec<Box<dyn Checker>>) -> Results {
    let events = parse("1 c1/n1 read x : 1 2 ok 1");
    let run = Run::new(&events, false).unwrap();
    check_all(&run, &checkers, &Settings::default())
}

#[test]
fn a_panic_is_the_harness_s_fault() {
    let found = results(vec![Box::new(Panics), Box::new(Fixed(Report::valid("fixed", "fine")))]);
    assert_eq!((found.verdict, found.class), (Verdict::Unknown, Some(Class::Infrastructure)));
    assert_eq!(found.reports.len(), 2);
    assert_eq!(found.reports[0].explanation[0], "Panic message: operation 1 is odd");
}

#[test]
fn invalid_beats_unknown_beats_valid() {
    let valid = Report::valid("a", "");
    let invalid = Report::invalid("b", "");
    let unknown = Report::unknown("c", Class::Unavailable, "");
    let all = |reports: &[&Report]| {
        let found = results(reports.iter().map(|r| Box::new(Fixed((*r).clone())) as Box<dyn Checker>).collect());
        (found.verdict, found.class)
    };
    assert_eq!(all(&[&valid, &valid]), (Verdict::Valid, None));
    assert_eq!(all(&[&valid, &unknown]), (Verdict::Unknown, Some(Class::Unavailable)));
    assert_eq!(all(&[&unknown, &invalid, &valid]), (Verdict::Invalid, Some(Class::Bug)));
    assert_eq!(all(&[]), (Verdict::Unknown, Some(Class::Inconclusive)));
}

#[test]
fn results_survive_being_stored() {
    let found = results(vec![
        Box::new(stats::Stats { min_ok: 1 }),
        Box::new(Set { require_convergence: true, witnesses: 0 }),
        Box::new(Panics),
    ]);
    let text = serde_json::to_string(&found).unwrap();
    assert_eq!(serde_json::from_str::<Results>(&text).unwrap(), found);
    assert!(text.contains(r#""verdict":"unknown""#), "{text}");
}

#[test]
fn a_run_that_was_cut_short_is_never_valid() {
    let events = parse("1 c1/n1 read x : 1 2 ok 1");
    let interrupted = parse("1 c1/n1 read x : 1 2 ok 1\ncut short");
    let found = |events: &[Event], last_line_cut_off: bool, report: &Report| {
        let checkers: Vec<Box<dyn Checker>> = vec![Box::new(Fixed(report.clone()))];
        let results = check_all(&Run::new(events, last_line_cut_off).unwrap(), &checkers, &Settings::default());
        (results.verdict, results.class)
    };
    let valid = Report::valid("fixed", "");
    let invalid = Report::invalid("fixed", "");
    assert_eq!(found(&events, false, &valid), (Verdict::Valid, None));
    assert_eq!(found(&events, true, &valid), (Verdict::Unknown, Some(Class::Inconclusive)));
    assert_eq!(found(&interrupted, false, &valid), (Verdict::Unknown, Some(Class::Inconclusive)));
    // A violation stands even if the run was interrupted.
    assert_eq!(found(&interrupted, false, &invalid), (Verdict::Invalid, Some(Class::Bug)));
}

#[test]
fn a_run_whose_target_did_not_come_back_is_never_valid() {
    let found = |text: &str| {
        let checkers: Vec<Box<dyn Checker>> = vec![Box::new(Fixed(Report::valid("fixed", "")))];
        let results = check_all(&Run::new(&parse(text), false).unwrap(), &checkers, &Settings::default());
        (results.verdict, results.class)
    };
    let unavailable = (Verdict::Unknown, Some(Class::Unavailable));
    let main = "phase main : 0\n1 c1/n1 read x : 1 2 ok 1\nphase recovery : 10\n";
    assert_eq!(found(main), unavailable, "some nodes did not recover");
    assert_eq!(
        found(&format!("{main}phase final : 20")),
        (Verdict::Valid, None),
        "the workload has no final operations"
    );
    let last = "phase final : 20\n2 c1/n1 read x : 21 22 info timeout\n3 c1/n2 read x : 21 25";
    assert_eq!(found(&format!("{main}{last} info timeout")), unavailable, "no final read succeeded");
    assert_eq!(found(&format!("{main}{last} ok 1")), (Verdict::Valid, None));
}
