//! Hunts of targets that break the determinism contract.

use duress::types::history::jsonl;
use duress::{Divergence, HuntOptions, Verdict};

use crate::register::{TARGETS, scenario, short_hunt};

#[test]
fn hash_set_order_is_reported_at_the_first_differing_message() {
    let hunt = duress::hunt(&scenario("hash-order"), &short_hunt()).unwrap();
    assert_eq!(hunt.verdict, Verdict::Valid, "{hunt}");
    let Some(Divergence { seed: 1, first: Some(first), second: Some(second), .. }) = &hunt.stats.nondeterminism else {
        panic!("{hunt}")
    };
    assert!(first != second && first.contains("n1 -> n2  sends") && second.contains("n1 -> n2  sends"), "{hunt}");
    assert!(hunt.to_string().contains(first), "{hunt}");
}

#[test]
fn a_violation_that_does_not_repeat_is_kept() {
    let out = tempfile::tempdir().unwrap();
    let options = HuntOptions { out: Some(out.path().into()), ..short_hunt() };
    let hunt = duress::hunt(&scenario("corrupt-once"), &options).unwrap();
    let [finding] = &hunt.findings[..] else { panic!("{hunt}") };
    assert_eq!((hunt.verdict, finding.property.name(), finding.repeatable), (Verdict::Invalid, "linearizable", false));
    assert!(hunt.to_string().ends_with("\nINVALID, not repeatable"), "{hunt}");
    assert!(finding.counterexample.concat().contains("-12345"), "{hunt}");
    assert!(hunt.stats.nondeterminism.as_ref().unwrap().to_string().contains("-12345"), "{hunt}");

    let stored = std::fs::read_to_string(finding.history_path.as_ref().unwrap()).unwrap();
    assert!(stored.contains("-12345"));
    assert_eq!(jsonl::read(stored.as_bytes()).unwrap().events.len(), finding.history().len());
    assert_eq!(duress::read_repro(TARGETS, finding.path.as_ref().unwrap()).unwrap().as_str(), finding.repro().as_str());
}
