//! Naming and lookup: how a node finds the place where a key is stored.
//!
//! | system | method | hops |
//! |---|---|---|
//! | [`Directory`] | ask a central directory | 1 |
//! | [`Dht<Chord>`](Chord) | follow fingers around a ring | ½·log₂N |
//! | [`Dht<Kademlia>`](Kademlia) | reduce the XOR distance | at most log₂N |
//! | [`Dht<Can>`](Can) | cross the zones of a torus | (d/4)·N^(1/d) |

mod can;
mod chord;
mod dht;
mod directory;
mod kademlia;

pub use can::Can;
pub use chord::Chord;
pub use dht::Dht;
pub use directory::Directory;
pub use kademlia::Kademlia;
