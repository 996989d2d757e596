//! Atomic commit: accounts are partitioned across nodes, and a transfer takes effect on all participants or on none.
//!
//! - **Two-phase commit** ([`TwoPhaseCommit`]): the node that receives a request coordinates it. It collects votes, decides
//!   and announces the decision. A participant that voted yes holds its locks until it learns the decision, so a
//!   coordinator crash can block it. With `unilateral`, a participant aborts after a timeout, which avoids blocking but
//!   violates atomicity.
//! - **Paxos Commit** ([`PaxosCommit`]): acceptors store the votes, so any participant that times out can finish the
//!   transaction without the coordinator.
//!
//! Sources: J. Gray, Notes on data base operating systems (1978); C. Mohan, B. Lindsay and R. Obermarck,
//! Transaction management in the R* distributed database management system (1986), for presumed abort; J. Gray
//! and L. Lamport, Consensus on transaction commit (2006).

mod accounts;
mod api;
mod paxos;
mod two_phase;

pub use paxos::PaxosCommit;
pub use two_phase::TwoPhaseCommit;
