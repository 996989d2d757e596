//! The textbook algorithms that ship with Duress: mutual exclusion, election, commitment, consensus and broadcast.
//!
//! Like `duress-bundled`, this crate connects protocol crates to the executors.

use duress_adapter::{Machines, TargetAdapter};
use duress_textbook_common::Node;

/// The algorithms, in the order of `duress list`.
pub static TARGETS: &[&'static dyn TargetAdapter] = &[
    &Machines::<Node<duress_mutex::ring::Ring>>::new(),
    &Machines::<Node<duress_mutex::ricart_agrawala::RicartAgrawala>>::new(),
    &Machines::<Node<duress_mutex::coordinator::Coordinator>>::new(),
    &Machines::<Node<duress_mutex::maekawa::Maekawa>>::new(),
    &Machines::<Node<duress_election::Election>>::new(),
    &Machines::<Node<duress_commit::TwoPhaseCommit>>::new(),
    &Machines::<Node<duress_commit::PaxosCommit>>::new(),
    &Machines::<Node<duress_consensus::synod::Synod>>::new(),
    &Machines::<Node<duress_consensus::ben_or::BenOr>>::new(),
    &Machines::<Node<duress_consensus::generals::Generals>>::new(),
    &Machines::<Node<duress_consensus::pbft::Pbft>>::new(),
    &Machines::<Node<duress_consensus::two_generals::TwoGenerals>>::new(),
    &Machines::<Node<duress_broadcast::Broadcast>>::new(),
    &Machines::<Node<duress_rpc::RpcServer>>::new(),
    &Machines::<Node<duress_failure_detector::Detector>>::new(),
];
