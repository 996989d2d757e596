//! Every history in `histories/` gets its expected verdict, and a snapshot pins its report.

use duress_checker_api::Checker;
use duress_checker_fixtures::check_cases;
use duress_health::{faults, stats};
use duress_invariants::locks::MutualExclusion;
use duress_invariants::sets::Set;
use duress_invariants::split_brain;

fn checker(name: &str) -> Box<dyn Checker> {
    match name {
        "mutex" => Box::new(MutualExclusion { fencing: false, regrants: false }),
        "mutex-fencing" => Box::new(MutualExclusion { fencing: true, regrants: false }),
        "split-brain" => Box::new(split_brain::SplitBrain),
        "set" => Box::new(Set { require_convergence: true, witnesses: 0 }),
        "set-loose" => Box::new(Set { require_convergence: false, witnesses: 0 }),
        "stats" => Box::new(stats::Stats { min_ok: 3 }),
        "faults" => Box::new(faults::FaultsVerified),
        other => panic!("there is no checker {other}"),
    }
}

#[test]
fn histories_get_their_verdicts_and_reports() {
    let reports = check_cases(concat!(env!("CARGO_MANIFEST_DIR"), "/it/histories"), checker);
    assert!(reports.len() >= 48, "only {} histories", reports.len());
    for (name, report) in reports {
        insta::with_settings!({ prepend_module_to_snapshot => false, omit_expression => true }, {
            insta::assert_snapshot!(name, report);
        });
    }
}
