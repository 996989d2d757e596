//! Peer-to-peer file sharing.
//!
//! - [`FileSharing`] finds a file, through an index, by flooding or through superpeers.
//! - [`Swarm`] distributes one file in pieces.

mod search;
mod swarm;

pub use search::FileSharing;
pub use swarm::Swarm;
