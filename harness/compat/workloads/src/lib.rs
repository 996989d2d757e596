//! The released names of `duress-workloads`. New code uses `duress_workload_api` and `duress_standard_workloads`.

pub use duress_standard_workloads::{ALL, judged_by, named, plugs};
pub use duress_workload_api::{Chosen, FinalOp, Generator, Next, PROBES, Size, Slot, Small, Workload, probe};

/// The released names of [`duress_workload_api::client`].
pub mod client {
    pub use duress_workload_api::client::{Begin, ClientMachine, Leases, Resource, Write, at_work, work};
}

/// The released names of [`duress_workload_api::limit`].
pub mod limit {
    pub use duress_workload_api::limit::{OpLimit, Stagger, TimeLimit};
}

/// The released names of [`duress_standard_workloads::append_log`].
pub mod append_log {
    pub use duress_standard_workloads::append_log::Plug;
}

/// The released names of [`duress_standard_workloads::bank`].
pub mod bank {
    pub use duress_standard_workloads::bank::Plug;
}

/// The released names of [`duress_standard_workloads::broadcast`].
pub mod broadcast {
    pub use duress_standard_workloads::broadcast::Plug;
}

/// The released names of [`duress_standard_workloads::consensus`].
pub mod consensus {
    pub use duress_standard_workloads::consensus::Plug;
}

/// The released names of [`duress_standard_workloads::counter`].
pub mod counter {
    pub use duress_standard_workloads::counter::Plug;
}

/// The released names of [`duress_standard_workloads::echo`].
pub mod echo {
    pub use duress_standard_workloads::echo::Plug;
}

/// The released names of [`duress_standard_workloads::idle`].
pub mod idle {
    pub use duress_standard_workloads::idle::Plug;
}

/// The released names of [`duress_standard_workloads::kafka`].
pub mod kafka {
    pub use duress_standard_workloads::kafka::Plug;
}

/// The released names of [`duress_standard_workloads::lock`].
pub mod lock {
    pub use duress_standard_workloads::lock::{Lock, Options, Plug};
}

/// The released names of [`duress_standard_workloads::multi_register`].
pub mod multi_register {
    pub use duress_standard_workloads::multi_register::Plug;
}

/// The released names of [`duress_standard_workloads::pn_counter`].
pub mod pn_counter {
    pub use duress_standard_workloads::pn_counter::Plug;
}

/// The released names of [`duress_standard_workloads::queue`].
pub mod queue {
    pub use duress_standard_workloads::queue::Plug;
}

/// The released names of [`duress_standard_workloads::register`].
pub mod register {
    pub use duress_standard_workloads::register::{Mix, Options, Plug};
}

/// The released names of [`duress_standard_workloads::set`].
pub mod set {
    pub use duress_standard_workloads::set::{Plug, Set};
}

/// The released names of [`duress_standard_workloads::set_removes`].
pub mod set_removes {
    pub use duress_standard_workloads::set_removes::Plug;
}

/// The released names of [`duress_standard_workloads::transactions`].
pub mod transactions {
    pub use duress_standard_workloads::transactions::Plug;
}

/// The released names of [`duress_standard_workloads::unique_ids`].
pub mod unique_ids {
    pub use duress_standard_workloads::unique_ids::Plug;
}
