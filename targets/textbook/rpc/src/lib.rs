//! RPC semantics: one server with counters and queues, and clients whose responses may be lost.
//!
//! A client that times out cannot know whether its call executed. Without retries, a call executes at most once. With
//! retries it may execute twice, unless the server detects the duplicate and returns the cached response, even after a
//! restart. Exactly-once execution therefore requires a durable deduplication table.
//!
//! Sources: A. Birrell and B. Nelson, Implementing remote procedure calls (1984), section 3; B. Lampson, Hints for
//! computer system design (1983), section 4 ("end-to-end").

mod machine;
mod target;

pub use machine::{Config, DedupStorage, Record, Request, RpcServer};
