//! Every checker reports its coverage.

use duress_checker_api::{Report, Run, Settings, Verdict, run_checker};
use duress_checker_fixtures::parse;

#[test]
fn every_checker_that_says_valid_says_how_much_it_examined() {
    let histories = [
        "1 c1/n1 write a 1 : 10 20 ok\n1 c1/n1 read a : 30 40 ok 1",
        "1 c1/n1 add 1 : 10 20 ok\nphase final : 25\n1 c1/n1 read : 30 40 ok [1] by n1",
        "1 c1/n1 acquire l 1000 : 10 20 ok token 7\n1 c1/n1 release l 7 : 30 40 ok",
    ];
    let mut valid = 0;
    for history in histories {
        let events = parse(&format!("nodes n1\nphase main : 0\n{history}"));
        let run = Run::new(&events, false).unwrap();
        for checker in duress_catalog::all() {
            let report = run_checker(checker, &run, &Settings::default());
            if report.verdict == Verdict::Valid {
                assert!(!report.coverage.is_empty(), "{} reports no coverage", checker.name());
                valid += 1;
            }
        }
    }
    assert!(valid > 20, "only {valid} valid verdicts");
}

#[test]
fn coverage_survives_json() {
    let mut report = Report::valid("example", "");
    report.cover("keys read back", 80, 100);
    let stored: Report = serde_json::from_str(&serde_json::to_string(&report).unwrap()).unwrap();
    assert_eq!(stored.coverage[0].to_string(), "80 of 100 keys read back");
}
