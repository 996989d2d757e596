//! The backends that `main` registers.

#[test]
fn built_in_backends_have_unique_names() {
    let backends = [duress_local::BACKEND, duress_docker::BACKEND, duress_qemu::BACKEND, duress_ssh::BACKEND];
    let names = backends.iter().map(|backend| backend.name()).chain(["sim", "both"]);
    assert_eq!(names.collect::<std::collections::BTreeSet<_>>().len(), backends.len() + 2);
    assert!(backends.iter().all(|backend| !backend.about().is_empty()));
}
