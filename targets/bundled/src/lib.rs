//! The state-machine targets that ship with Duress.
//!
//! The protocol crates depend only on the machine contract. This crate connects them to the simulator and, depending
//! on the features of `duress-adapter`, to the runtime and the model checker.

use duress_adapter::{Machines, TargetAdapter};

/// The bundled targets, in the order of `duress list`. The first is the default target.
pub static TARGETS: &[&'static dyn TargetAdapter] = &[
    &Machines::<duress_kv::paxos::Paxos>::new(),
    &Machines::<duress_kv::quorum::Quorum>::new(),
    &Machines::<duress_kv::primary_backup::PrimaryBackup>::new(),
    &Machines::<duress_mutex::ring::Ring>::new(),
    &Machines::<duress_mutex::ricart_agrawala::RicartAgrawala>::new(),
    &Machines::<duress_mutex::coordinator::Coordinator>::new(),
    &Machines::<duress_mutex::maekawa::Maekawa>::new(),
    &Machines::<duress_election::Election>::new(),
    &Machines::<duress_commit::Commitment>::new(),
    &Machines::<duress_commit::paxos::PaxosCommit>::new(),
    &Machines::<duress_consensus::synod::Synod>::new(),
    &Machines::<duress_consensus::ben_or::BenOr>::new(),
    &Machines::<duress_consensus::generals::Generals>::new(),
    &Machines::<duress_consensus::pbft::Pbft>::new(),
    &Machines::<duress_consensus::two_generals::TwoGenerals>::new(),
    &Machines::<duress_broadcast::Broadcast>::new(),
    &Machines::<duress_rpc::RpcServer>::new(),
    &Machines::<duress_failure_detector::Detector>::new(),
];
