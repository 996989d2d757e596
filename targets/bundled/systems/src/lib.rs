//! The textbook systems that ship with Duress: naming, dissemination, peer-to-peer, storage, computation, ledgers and
//! time. Their workloads are in `duress-textbook-workloads`.
//!
//! Like `duress-bundled`, this crate connects protocol crates to the simulator and the runtime.

use duress_adapter::{Machines, TargetAdapter};
use duress_textbook_common::{Inspectable, Node};

const fn adapter<S: Inspectable>() -> Machines<Node<S>> {
    Machines::new()
}

/// The systems, in the order of `duress list`.
pub static TARGETS: &[&'static dyn TargetAdapter] = &[
    &adapter::<duress_textbook_systems::naming::Directory>(),
    &adapter::<duress_textbook_systems::naming::Dht<duress_textbook_systems::naming::Chord>>(),
    &adapter::<duress_textbook_systems::naming::Dht<duress_textbook_systems::naming::Kademlia>>(),
    &adapter::<duress_textbook_systems::naming::Dht<duress_textbook_systems::naming::Can>>(),
    &adapter::<duress_textbook_systems::gossip::Gossip>(),
    &adapter::<duress_textbook_systems::gossip::Swim>(),
    &adapter::<duress_textbook_systems::gossip::PubSub>(),
    &adapter::<duress_textbook_systems::peer_to_peer::FileSharing>(),
    &adapter::<duress_textbook_systems::peer_to_peer::Swarm>(),
    &adapter::<duress_textbook_systems::hash_ring::HashRing>(),
    &adapter::<duress_textbook_systems::hash_ring::Dynamo>(),
    &adapter::<duress_textbook_systems::storage::Gfs>(),
    &adapter::<duress_textbook_systems::storage::ErasureStore>(),
    &adapter::<duress_textbook_systems::mapreduce::MapReduce>(),
    &adapter::<duress_textbook_systems::ledger::ProofOfWork>(),
    &adapter::<duress_textbook_systems::ledger::ProofOfStake>(),
    &adapter::<duress_textbook_systems::ledger::Escrow>(),
    &adapter::<duress_textbook_systems::time::ClockSync>(),
    &adapter::<duress_textbook_systems::time::LogicalClocks>(),
    &adapter::<duress_textbook_systems::time::Snapshots>(),
    &adapter::<duress_textbook_systems::transfer::FileTransfer>(),
];
