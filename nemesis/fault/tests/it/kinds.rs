//! Fault kinds and their default effects.

use std::collections::BTreeSet;

use duress_fault::Kind;

#[test]
fn kinds_have_unique_names_and_matching_defaults() {
    let names: BTreeSet<&str> = Kind::ALL.iter().map(|(kind, _)| kind.name()).collect();
    assert_eq!(names.len(), Kind::ALL.len());
    for (kind, _) in Kind::ALL {
        assert_eq!(Kind::named(kind.name()), Some(*kind));
        assert_eq!(kind.default_effects().is_empty(), matches!(kind, Kind::Action | Kind::Upgrade), "{kind}");
        assert!(kind.default_effects().iter().all(|effect| effect.kind() == *kind), "{kind}");
    }
}
