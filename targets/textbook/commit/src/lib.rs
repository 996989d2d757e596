//! Commitment: accounts lie on several nodes, and a transfer happens on all that it touches, or on none.
//!
//! - **Two phases** ([the machine](Commitment)): whichever node a client asks coordinates. It has everybody concerned vote,
//!   decides, and tells them; who has voted yes keeps its accounts locked until it knows. So a coordinator that dies at the
//!   wrong moment blocks others: that is the price. A participant that won't wait and undoes its part by itself
//!   (`unilateral`) saves that price and loses money.
//! - **Consensus on each vote** ([`paxos`]): acceptors keep the votes, and whoever waits too long can end it in the
//!   coordinator's place.
//!
//! Sources: J. Gray, Notes on data base operating systems (1978), section 5.8.3; C. Mohan, B. Lindsay and R. Obermarck,
//! Transaction management in the R* distributed database management system (1986), section 3 (presumed abort); J. Gray and
//! L. Lamport, Consensus on transaction commit (2006).

mod accounts;
mod api;
mod machine;
mod message;
pub mod paxos;
mod target;

pub use accounts::{Step, Transaction};
pub use api::{Ask, Refusal, Request, Response};
pub use machine::{Commitment, Config, Tick};
pub use message::{Known, Message, Record};
