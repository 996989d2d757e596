//! Every history in `histories/` gets its expected verdict, and a snapshot pins its report.

use duress_checker_api::Checker;
use duress_checker_fixtures::check_cases;
use duress_health::{faults, stats};

fn checker(name: &str) -> Box<dyn Checker> {
    match name {
        "stats" => Box::new(stats::Stats { min_ok: 3 }),
        "faults" => Box::new(faults::FaultsVerified),
        other => panic!("there is no checker {other}"),
    }
}

#[test]
fn histories_get_their_verdicts_and_reports() {
    let reports = check_cases(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/histories"), checker);
    assert!(reports.len() >= 11, "only {} histories", reports.len());
    for (name, report) in reports {
        insta::with_settings!({ prepend_module_to_snapshot => false, omit_expression => true }, {
            insta::assert_snapshot!(name, report);
        });
    }
}
