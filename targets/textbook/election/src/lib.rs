//! Elections as they are taught: nodes choose one of them, and choose again when they hear nothing of it.
//!
//! Whoever leads hands out numbers, none twice. That shows at once whether there was one leader at a time: two who lead in the
//! same term hand out the same ones.
//!
//! | `by` | how one is chosen | messages |
//! |---|---|---|
//! | `bully` | whoever suspects the leader asks all with a higher number; who gets no answer wins | N² − N − 1 when the lowest begins and the highest is dead |
//! | `ring` | numbers go round a ring, the lower ones get no further; whose own comes back wins | N(N + 1)/2 + N − 1 at worst, N·H(N) + N − 1 on average, 3N − 2 when one begins |
//!
//! Both rest on a timeout: silence is taken for death. With `votes` the winner must also be granted its term by a majority,
//! and asks a majority before each number whether it still leads; then it may be wrong about everything else.
//!
//! Sources: H. Garcia-Molina, Elections in a distributed computing system (1982), section III; E. Chang and R. Roberts, An
//! improved algorithm for decentralized extrema-finding in circular configurations of processes (1979).

mod api;
mod machine;
mod target;

pub use api::{Ask, Refusal, Request, Response};
pub use machine::{By, Config, Election, Message, Record, Tick};
pub use target::random_ring;
