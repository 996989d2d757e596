//! Tallies of runs, and the formatting of reports.

use std::time::Duration;

use duress_checker_api::text::{list, span};
use duress_checker_api::{Class, Doubt, Tally, Verdict, combine};

fn tally([valid, invalid, inconclusive, unavailable, infrastructure]: [u64; 5]) -> Tally {
    let mut tally = Tally::default();
    (tally.valid, tally.invalid, tally.inconclusive) = (valid, invalid, inconclusive);
    (tally.unavailable, tally.infrastructure) = (unavailable, infrastructure);
    tally
}

fn with_gap(mut tally: Tally, gap: Class) -> Tally {
    tally.gap = Some(gap);
    tally
}

#[test]
fn valid_needs_a_majority_and_no_gap() {
    for (claim, verdict, doubt) in [
        (tally([2, 0, 1, 0, 0]), Verdict::Valid, None),
        (tally([2, 0, 0, 0, 1]), Verdict::Valid, None),
        (tally([0; 5]), Verdict::Unknown, Some(Doubt::NoneConclusive)),
        (tally([2, 0, 1, 0, 1]), Verdict::Unknown, Some(Doubt::FewConclusive)),
        (tally([99, 0, 0, 1, 0]), Verdict::Unknown, Some(Doubt::Unavailable)),
        (tally([0, 0, 0, 0, 2]), Verdict::Unknown, Some(Doubt::NotCarriedOut)),
        (with_gap(tally([9, 0, 0, 0, 0]), Class::Inconclusive), Verdict::Unknown, Some(Doubt::Unfinished)),
        (with_gap(tally([0, 1, 9, 9, 9]), Class::Infrastructure), Verdict::Invalid, None),
    ] {
        let conclusion = claim.conclusion();
        assert_eq!((conclusion.verdict, conclusion.doubt), (verdict, doubt), "{claim:?}");
    }
}

#[test]
fn one_claim_cannot_outvote_another() {
    let many_valid = tally([99, 0, 0, 0, 0]);
    let one_unknown = Tally::of(Verdict::Unknown, None);
    assert_eq!(combine([many_valid, one_unknown]).verdict, Verdict::Unknown);
    assert_eq!(combine([many_valid, many_valid]).verdict, Verdict::Valid);
    assert_eq!(combine([]).verdict, Verdict::Unknown);
    let violations = [Class::Unavailable, Class::Bug].map(|class| Tally::of(Verdict::Invalid, Some(class)));
    assert_eq!(combine(violations).class, Some(Class::Bug));
}

#[test]
fn formats_durations() {
    let shown: Vec<String> = [800, 9_960, 120_000_000, 999_600_000, 2_140_000_000, 100_000_000_000]
        .map(|nanos| span(Duration::from_nanos(nanos)))
        .into();
    assert_eq!(shown, ["0.8 µs", "10 µs", "120 ms", "1.0 s", "2.1 s", "100 s"]);
}

#[test]
fn formats_lists() {
    assert_eq!(list::<&str>(&[], 3), "none");
    assert_eq!(list(&["a"], 3), "a");
    assert_eq!(list(&["a", "b", "c"], 3), "a, b and c");
    assert_eq!(list(&["a", "b", "c"], 2), "a, b and 1 more");
}
