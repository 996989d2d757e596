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
    &adapter::<duress_naming::Directory>(),
    &adapter::<duress_naming::Dht<duress_naming::Chord>>(),
    &adapter::<duress_naming::Dht<duress_naming::Kademlia>>(),
    &adapter::<duress_naming::Dht<duress_naming::Can>>(),
    &adapter::<duress_gossip::Gossip>(),
    &adapter::<duress_gossip::Swim>(),
    &adapter::<duress_gossip::PubSub>(),
    &adapter::<duress_peer_to_peer::FileSharing>(),
    &adapter::<duress_peer_to_peer::Swarm>(),
    &adapter::<duress_hash_ring::HashRing>(),
    &adapter::<duress_hash_ring::Dynamo>(),
    &adapter::<duress_storage::Gfs>(),
    &adapter::<duress_storage::ErasureStore>(),
    &adapter::<duress_mapreduce::MapReduce>(),
    &adapter::<duress_ledger::ProofOfWork>(),
    &adapter::<duress_ledger::ProofOfStake>(),
    &adapter::<duress_ledger::Escrow>(),
    &adapter::<duress_time::ClockSync>(),
    &adapter::<duress_time::LogicalClocks>(),
    &adapter::<duress_time::Snapshots>(),
    &adapter::<duress_transfer::FileTransfer>(),
];
