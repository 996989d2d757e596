//! Textbook leader election: nodes elect a leader, and elect another when it times out.
//!
//! The leader generates unique numbers, which makes split brain visible: two leaders in the same term generate
//! duplicates.
//!
//! | `by` | algorithm | messages |
//! |---|---|---|
//! | `bully` | a node challenges all higher ids, and wins if none responds | N² − N − 1 when the lowest begins and the highest is dead |
//! | `ring` | ids circulate, lower ones are dropped, and the id that returns wins | N(N + 1)/2 + N − 1 at worst, N·H(N) + N − 1 on average, 3N − 2 when one begins |
//!
//! Both assume that a silent node has crashed. With `votes`, the winner also needs a majority for its term, and
//! confirms its leadership with a majority before each number, so false suspicions are safe.
//!
//! Sources: H. Garcia-Molina, Elections in a distributed computing system (1982), section III; E. Chang and R. Roberts,
//! An improved algorithm for decentralized extrema-finding in circular configurations of processes (1979).

mod api;
mod machine;
mod target;

pub use api::{Refusal, Request, RequestKind, Response};
pub use machine::{Config, Election, ElectionAlgorithm, Message, Record, Tick};
pub use target::random_ring;
