//! Fault kinds and their default effects.

use std::collections::BTreeSet;

use duress_fault::Kind;

#[test]
fn every_kind_has_a_name_of_its_own_and_typical_measures_of_its_kind() {
    let names: BTreeSet<&str> = Kind::ALL.iter().map(|(kind, _)| kind.name()).collect();
    assert_eq!(names.len(), Kind::ALL.len());
    for (kind, _) in Kind::ALL {
        assert_eq!(Kind::named(kind.name()), Some(*kind));
        assert!(!kind.typical().is_empty(), "{kind}");
        assert!(kind.typical().iter().all(|effect| effect.kind() == *kind), "{kind}");
    }
}
