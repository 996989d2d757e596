//! `model_check`.

use duress::{ModelCheckOptions, Verdict};

use crate::assert_usage_error;
use crate::register::{OPAQUE_TARGETS, scenario};

#[test]
fn only_the_flawed_target_has_a_counterexample() {
    for (flaw, verdict) in [("none", Verdict::Valid), ("lost-writes", Verdict::Invalid)] {
        let report = duress::model_check(&scenario(flaw), &ModelCheckOptions::default()).unwrap();
        assert_eq!(report.verdict, verdict, "{report}");
        assert_eq!(report.outcome.counterexample.is_some(), verdict == Verdict::Invalid);
    }
}

#[test]
fn unsupported_targets_and_empty_bounds_are_refused() {
    let options = ModelCheckOptions::default();
    assert_usage_error(duress::model_check(&duress::scenario(OPAQUE_TARGETS), &options), "without model checking");
    assert_usage_error(duress::model_check(&scenario("none"), &ModelCheckOptions { ops: 0, ..options }), "`ops`");
}
