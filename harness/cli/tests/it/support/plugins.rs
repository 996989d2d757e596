//! The plugins of the binary, for tests that call library code.

use duress_core::plugin::PluginCatalog;

/// Calls `then` with the plugins of the binary.
pub(crate) fn with_plugins<T>(then: impl FnOnce(&PluginCatalog<'_>) -> T) -> T {
    let lists = [
        duress_bundled::TARGETS,
        duress_process::TARGETS,
        duress_compose::TARGETS,
        duress_maelstrom::TARGETS,
        duress_bundled_algorithms::TARGETS,
        duress_bundled_systems::TARGETS,
    ];
    let targets: Vec<_> = lists.into_iter().flatten().map(|adapter| adapter.target()).collect();
    let own = duress_textbook_workloads::failure_detection::WORKLOADS
        .iter()
        .chain(duress_watch::WORKLOADS)
        .chain(duress_standard_workloads::lease::WORKLOADS)
        .chain(duress_standard_workloads::jobs::WORKLOADS)
        .chain(duress_standard_workloads::commands::WORKLOADS)
        .chain(duress_textbook_workloads::WORKLOADS);
    let own = own.map(|workload| *workload as &dyn duress_core::plugin::Workload);
    let workloads: Vec<_> = duress_standard_workloads::definitions().iter().copied().chain(own).collect();
    then(&PluginCatalog { targets: &targets, workloads: &workloads, checkers: duress_catalog::definitions() })
}
