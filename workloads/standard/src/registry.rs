//! The list of standard workloads.

use std::sync::LazyLock;

use duress_workload_api::Workload;

use crate::{
    append_log, bank, broadcast, consensus, counter, echo, idle, kafka, lock, multi_register, pn_counter, queue,
    register, set, set_removes, transactions, unique_ids,
};

/// All standard workloads. The first is the default.
pub static ALL: &[&'static dyn Workload] = &[
    &register::Plug,
    &lock::Plug,
    &set::Plug,
    &counter::Plug,
    &queue::Plug,
    &append_log::Plug,
    &set_removes::Plug,
    &bank::Plug,
    &unique_ids::Plug,
    &multi_register::Plug,
    &transactions::Plug::Lists,
    &transactions::Plug::Registers,
    &transactions::Plug::Skewed,
    &pn_counter::Plug,
    &kafka::Plug,
    &echo::Plug,
    &consensus::Plug,
    &broadcast::Plug,
    &idle::Plug,
];

/// The workload of this name.
pub fn named(name: &str) -> Option<&'static dyn Workload> {
    ALL.iter().copied().find(|workload| workload.name() == name)
}

/// The names and options of all workloads, for parsing scenarios.
pub fn plugs() -> &'static [&'static dyn duress_core::plugin::Workload] {
    static PLUGS: LazyLock<Vec<&'static dyn duress_core::plugin::Workload>> =
        LazyLock::new(|| ALL.iter().map(|workload| *workload as &dyn duress_core::plugin::Workload).collect());
    &PLUGS
}
