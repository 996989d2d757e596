//! The textbook algorithms that ship with Duress: mutual exclusion, election, commitment, consensus and broadcast.
//!
//! Like `duress-bundled`, this crate connects protocol crates to the executors.

use duress_adapter::{Machines, TargetAdapter};
use duress_textbook_common::Node;

/// The algorithms, in the order of `duress list`.
pub static TARGETS: &[&'static dyn TargetAdapter] = &[
    &Machines::<Node<duress_textbook_algorithms::mutex::ring::Ring>>::new(),
    &Machines::<Node<duress_textbook_algorithms::mutex::ricart_agrawala::RicartAgrawala>>::new(),
    &Machines::<Node<duress_textbook_algorithms::mutex::coordinator::Coordinator>>::new(),
    &Machines::<Node<duress_textbook_algorithms::mutex::maekawa::Maekawa>>::new(),
    &Machines::<Node<duress_textbook_algorithms::election::Election>>::new(),
    &Machines::<Node<duress_textbook_algorithms::commit::TwoPhaseCommit>>::new(),
    &Machines::<Node<duress_textbook_algorithms::commit::PaxosCommit>>::new(),
    &Machines::<Node<duress_textbook_algorithms::consensus::synod::Synod>>::new(),
    &Machines::<Node<duress_textbook_algorithms::consensus::ben_or::BenOr>>::new(),
    &Machines::<Node<duress_textbook_algorithms::consensus::generals::Generals>>::new(),
    &Machines::<Node<duress_textbook_algorithms::consensus::pbft::Pbft>>::new(),
    &Machines::<Node<duress_textbook_algorithms::consensus::two_generals::TwoGenerals>>::new(),
    &Machines::<Node<duress_textbook_algorithms::broadcast::Broadcast>>::new(),
    &Machines::<Node<duress_textbook_algorithms::rpc::RpcServer>>::new(),
    &Machines::<Node<duress_textbook_algorithms::failure_detector::Detector>>::new(),
];
