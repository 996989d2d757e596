//! The read-back report: how many written keys the final phase read.

use duress_checker_api::{Run, Settings, Verdict, check_all};
use duress_checker_fixtures::parse;

#[test]
fn written_keys_are_counted_and_an_unreadable_one_is_unknown() {
    let writes = "phase main : 0
        1 c1/n1 write a 1 : 10 20 ok
        1 c1/n1 write b 1 : 30 40 ok
        1 c1/n1 write never 1 : 50 60 fail refused
        1 c1/n1 read b : 70 80 ok 1
        phase final : 100
        2 c1/n1 read a : 110 120 ok 1";
    for (last, verdict, coverage) in [
        ("3 c1/n1 read b : 130 140 ok 1", Verdict::Valid, "2 of 2 keys read back"),
        ("3 c1/n1 read b : 130 140 fail busy\n4 c1/n2 read b : 150 160 ok 1", Verdict::Valid, "2 of 2 keys read back"),
        ("3 c1/n1 read b : 130 140 fail corrupt", Verdict::Unknown, "1 of 2 keys read back"),
        ("", Verdict::Valid, "1 of 2 keys read back"),
    ] {
        let events = parse(&format!("{writes}\n{last}"));
        let results = check_all(&Run::new(&events, false).unwrap(), &[], &Settings::default());
        let report = results.reports.iter().find(|report| report.checker == "read-back").unwrap();
        assert_eq!((report.verdict, report.coverage[0].to_string().as_str()), (verdict, coverage), "{last}");
    }
}
