//! The results of a target's final checks.

use duress_checker_api::Verdict::{Invalid, Unknown, Valid};
use duress_checker_fixtures::History;
use duress_core::history::EventKind;
use duress_core::history::admin::FinalCheckResult;
use duress_health::final_checks::FinalChecks;

#[test]
fn only_a_difference_or_a_definite_failure_is_a_violation() {
    let a = (Some(true), "a");
    let b = (Some(true), "b");
    let empty = (Some(true), "");
    let failed = (Some(false), "status 1");
    let timed_out = (None, "timed out");
    for (compares, replies, expected) in [
        (true, vec![a, a], Valid),
        (true, vec![a, timed_out, b], Invalid),
        (true, vec![a, a, failed], Unknown),
        (true, vec![empty, empty], Unknown),
        (true, vec![a], Unknown),
        (true, vec![], Unknown),
        (false, vec![a, b], Valid),
        (false, vec![timed_out, failed], Invalid),
        (false, vec![a, timed_out], Unknown),
    ] {
        let result = |&(succeeded, output): &(Option<bool>, &str)| FinalCheckResult {
            node: "n1".into(),
            name: "hash".into(),
            compares,
            succeeded,
            output: output.into(),
        };
        let facts = replies.iter().map(|reply| EventKind::Fact(result(reply).to_fact()));
        let report = facts.fold(History::new(), History::with).check(&FinalChecks { names: vec!["hash".into()] });
        assert_eq!(report.verdict, expected, "{replies:?}");
    }
}
