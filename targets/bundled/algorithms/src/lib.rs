//! The textbook algorithms that ship with Duress: mutual exclusion, election, commitment, consensus and broadcast.
//!
//! Like `duress-bundled`, this crate connects protocol crates to the executors.

use duress_adapter::{Machines, TargetAdapter};

/// The algorithms, in the order of `duress list`.
pub static TARGETS: &[&'static dyn TargetAdapter] = &[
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
