//! Which clock faults explain a lock that is granted before its lease has expired. Times are in milliseconds.

use duress_checker_api::Verdict::{self, Invalid, Valid};
use duress_checker_api::{Checker, Run, Settings};
use duress_core::history::{EventKind, Stage};
use duress_invariants::locks::MutualExclusion;

/// The second grant comes one second before the first lease expires.
const EARLY_GRANT: &str = "
1 c1/n1 acquire l 2000 : 5000 5010 ok token 1
2 c2/n2 acquire l 2000 : 5990 6000 ok token 2
";

/// The verdict under one fault, whose injection measured these metrics of the wall clock of n1.
fn verdict(fault: &str, metrics: &[(&str, f64)]) -> Verdict {
    let mut events = duress_checker_fixtures::parse(&format!("fault 1 {fault}{EARLY_GRANT}"));
    for event in &mut events {
        if let EventKind::Evidence(evidence) = &mut event.kind
            && evidence.stage == Stage::Start
        {
            evidence.measured.extend(metrics.iter().map(|(name, value)| (format!("n1_wall_{name}").into(), *value)));
        }
    }
    let run = Run::new(&events, false).unwrap();
    MutualExclusion { fencing: true, regrants: false }.check(&run, &Settings::default()).verdict
}

#[test]
fn a_clock_fault_explains_an_early_grant_only_by_its_time_and_size() {
    for (fault, metrics, expected) in [
        ("clock-jump n1 : 5500 7000", &[("ahead_ms", 1000.0)][..], Valid),
        ("clock-jump n1 : 4000 5500", &[("ahead_ms", -1000.0)], Valid),
        ("clock-jump n1 : 5500 7000", &[("ahead_ms", 500.0)], Invalid),
        ("clock-jump n1 : 6500 7000", &[("ahead_ms", 9000.0)], Invalid),
        // The fault's timestamps may still be in the future.
        ("clock-jump n1 : 1000 2000", &[("ahead_ms", 9000.0)], Valid),
        ("clock-jump n1 : 1000 2000", &[("ahead_ms", 2000.0)], Invalid),
        ("clock-rate n1 : 5000 9000", &[("ahead_ms", 0.0), ("ppm", 1e6)], Valid),
        ("clock-rate n1 : 5000 9000", &[("ahead_ms", 0.0), ("ppm", 5e5)], Invalid),
        ("clock-strobe n1 : 5000 9000", &[("strobe_ms", 1000.0)], Valid),
        ("clock-strobe n1 : 5000 9000", &[("strobe_ms", 200.0)], Invalid),
        ("suspend n1 : 1000 2000", &[], Valid),
        ("suspend n1 : 1000 1100", &[], Invalid),
        ("pause n1 : 1000 7000", &[], Invalid),
        // A fault that was not measured may have any size.
        ("clock-jump n1 : 5500 7000", &[], Valid),
        ("clock-jump n1 : 6500 7000", &[], Invalid),
    ] {
        assert_eq!(verdict(fault, metrics), expected, "{fault} {metrics:?}");
    }
}
