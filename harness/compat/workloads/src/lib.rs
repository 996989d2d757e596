//! The released names of `duress-workloads`. New code uses `duress_workload_api` and `duress_standard_workloads`.

pub use duress_standard_workloads::{ALL, checkers_named as judged_by, definitions as plugs, named};
pub use duress_workload_api::{
    ConfiguredWorkload as Chosen, FinalOp, Generator, ModelWorkload as Small, Next, PROBE_KEY_PREFIX as PROBES, Slot,
    Workload, WorkloadSize as Size, probe,
};

/// The released names of [`duress_workload_api::client`].
pub mod client {
    pub use duress_workload_api::client::{
        ClientAction as Begin, ClientMachine, Leases, Resource, ResourceWrite as Write, remaining_work as at_work,
        work_duration as work,
    };
}

/// The released names of [`duress_workload_api::limit`].
pub mod limit {
    pub use duress_workload_api::limit::{OpLimit, Stagger, TimeLimit};
}

/// The released names of [`duress_standard_workloads::append_log`].
pub mod append_log {
    pub use duress_standard_workloads::append_log::AppendLogWorkload as Plug;
}

/// The released names of [`duress_standard_workloads::bank`].
pub mod bank {
    pub use duress_standard_workloads::bank::BankWorkload as Plug;
}

/// The released names of [`duress_standard_workloads::broadcast`].
pub mod broadcast {
    pub use duress_standard_workloads::broadcast::BroadcastWorkload as Plug;
}

/// The released names of [`duress_standard_workloads::consensus`].
pub mod consensus {
    pub use duress_standard_workloads::consensus::ConsensusWorkload as Plug;
}

/// The released names of [`duress_standard_workloads::counter`].
pub mod counter {
    pub use duress_standard_workloads::counter::CounterWorkload as Plug;
}

/// The released names of [`duress_standard_workloads::echo`].
pub mod echo {
    pub use duress_standard_workloads::echo::EchoWorkload as Plug;
}

/// The released names of [`duress_standard_workloads::idle`].
pub mod idle {
    pub use duress_standard_workloads::idle::IdleWorkload as Plug;
}

/// The released names of [`duress_standard_workloads::kafka`].
pub mod kafka {
    pub use duress_standard_workloads::kafka::KafkaWorkload as Plug;
}

/// The released names of [`duress_standard_workloads::lock`].
pub mod lock {
    pub use duress_standard_workloads::lock::{Lock, LockOptions as Options, LockWorkload as Plug};
}

/// The released names of [`duress_standard_workloads::multi_register`].
pub mod multi_register {
    pub use duress_standard_workloads::multi_register::MultiRegisterWorkload as Plug;
}

/// The released names of [`duress_standard_workloads::pn_counter`].
pub mod pn_counter {
    pub use duress_standard_workloads::pn_counter::PnCounterWorkload as Plug;
}

/// The released names of [`duress_standard_workloads::queue`].
pub mod queue {
    pub use duress_standard_workloads::queue::QueueWorkload as Plug;
}

/// The released names of [`duress_standard_workloads::register`].
pub mod register {
    pub use duress_standard_workloads::register::{Mix, RegisterWorkload as Plug, RegisterWorkloadOptions as Options};
}

/// The released names of [`duress_standard_workloads::set`].
pub mod set {
    pub use duress_standard_workloads::set::{Set, SetWorkload as Plug};
}

/// The released names of [`duress_standard_workloads::set_removes`].
pub mod set_removes {
    pub use duress_standard_workloads::set_removes::SetRemovesWorkload as Plug;
}

/// The released names of [`duress_standard_workloads::transactions`].
pub mod transactions {
    pub use duress_standard_workloads::transactions::TransactionWorkload as Plug;
}

/// The released names of [`duress_standard_workloads::unique_ids`].
pub mod unique_ids {
    pub use duress_standard_workloads::unique_ids::UniqueIdsWorkload as Plug;
}
