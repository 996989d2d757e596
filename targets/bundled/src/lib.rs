//! The key-value and lock service that ships with Duress, as targets.
//!
//! Protocol crates depend only on the machine contract. This crate connects one to the simulator and, depending on the
//! features of `duress-adapter`, to the runtime and the model checker. Their generic code is compiled here, so the
//! textbook targets have crates of their own, which are optimized less.

use duress_adapter::{Machines, TargetAdapter};

/// The bundled targets, in the order of `duress list`. The first is the default target.
pub static TARGETS: &[&'static dyn TargetAdapter] = &[
    &Machines::<duress_kv::paxos::Paxos>::new(),
    &Machines::<duress_kv::quorum::Quorum>::new(),
    &Machines::<duress_kv::primary_backup::PrimaryBackup>::new(),
];
