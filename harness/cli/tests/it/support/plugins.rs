//! The plugins of the binary, for tests that call library code.

use duress_core::plugin::Plugs;

/// Calls `then` with the plugins of the binary.
pub(crate) fn with_plugs<T>(then: impl FnOnce(&Plugs<'_>) -> T) -> T {
    let lists = [duress_bundled::TARGETS, duress_process::TARGETS, duress_compose::TARGETS, duress_maelstrom::TARGETS];
    let targets: Vec<_> = lists.into_iter().flatten().map(|adapter| adapter.target()).collect();
    let own =
        duress_failure_detection::WORKLOADS.iter().map(|workload| *workload as &dyn duress_core::plugin::Workload);
    let workloads: Vec<_> = duress_standard_workloads::plugs().iter().copied().chain(own).collect();
    then(&Plugs { targets: &targets, workloads: &workloads, judges: duress_catalog::plugs() })
}
