//! The list of standard workloads.

use std::sync::LazyLock;

use duress_workload_api::Workload;

use crate::{
    append_log, bank, broadcast, consensus, counter, custom, echo, idle, kafka, lock, multi_register, pn_counter,
    queue, register, set, set_removes, transactions, unique_ids,
};

/// All standard workloads. The first is the default.
pub static ALL: &[&'static dyn Workload] = &[
    &register::RegisterWorkload,
    &lock::LockWorkload,
    &set::SetWorkload,
    &counter::CounterWorkload,
    &queue::QueueWorkload,
    &append_log::AppendLogWorkload,
    &set_removes::SetRemovesWorkload,
    &bank::BankWorkload,
    &unique_ids::UniqueIdsWorkload,
    &multi_register::MultiRegisterWorkload,
    &transactions::TransactionWorkload::Lists,
    &transactions::TransactionWorkload::Registers,
    &transactions::TransactionWorkload::Skewed,
    &pn_counter::PnCounterWorkload,
    &kafka::KafkaWorkload,
    &echo::EchoWorkload,
    &consensus::ConsensusWorkload,
    &broadcast::BroadcastWorkload,
    &idle::IdleWorkload,
    &custom::CustomWorkload,
];

/// The workload of this name.
pub fn named(name: &str) -> Option<&'static dyn Workload> {
    ALL.iter().copied().find(|workload| workload.name() == name)
}

/// The names and options of all workloads, for parsing scenarios.
pub fn definitions() -> &'static [&'static dyn duress_core::plugin::Workload] {
    static DEFINITIONS: LazyLock<Vec<&'static dyn duress_core::plugin::Workload>> =
        LazyLock::new(|| ALL.iter().map(|workload| *workload as &dyn duress_core::plugin::Workload).collect());
    &DEFINITIONS
}
