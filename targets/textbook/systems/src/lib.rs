//! Textbook systems: naming, dissemination, peer-to-peer, storage, computation, ledgers and time.
//!
//! Each module is one family. Its targets are [systems](duress_textbook_common::System) of handlers.

pub mod gossip;
pub mod hash_ring;
pub mod ledger;
pub mod mapreduce;
pub mod naming;
pub mod peer_to_peer;
pub mod storage;
pub mod time;
pub mod transfer;
