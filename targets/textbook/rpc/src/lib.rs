//! Remote procedure calls: one server with counters and queues, and clients whose answers get lost.
//!
//! Whoever hears nothing doesn't know whether the server did as it was told. If he doesn't ask again it was done at most once.
//! If he does, it may be done twice, unless the server knows the call and answers as before; and it has to know it after a
//! restart, too. That is what "exactly once" takes: a durable table of what was done.
//!
//! Source: A. Birrell and B. Nelson, Implementing remote procedure calls (1984), section 3; B. Lampson, Hints for computer
//! system design (1983), section 4 ("end-to-end").

mod machine;
mod target;

pub use machine::{Calls, Config, Record, Remembers, Request};
