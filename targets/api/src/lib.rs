//! The sans-IO contract of a bundled node.
//!
//! A node is a pure state machine: `(state, input, clock reading) → (state, effects)`. It does no
//! IO, reads no clock, draws no random numbers and iterates no hash map, so the same type runs
//! as a real process, in the simulator and under a model checker, and a run of it can be replayed
//! exactly. This crate knows nothing of any of the three, nor of any protocol.
//!
//! - [`Machine`] is the contract; [`Input`] and [`Effect`] are its two vocabularies.
//! - [`Journal`] keeps the one ordering rule that matters: what must be durable before what may
//!   be said.
//! - [`Network`] has machines talk to each other in tests.
//! - [`wal`] is the byte format of the log, shared by every driver so that recovery is the same
//!   code everywhere.
//! - [`Protocol`] makes a machine a target, whose clients speak the words of histories.
//! - [`Explored`] is what a model checker may be told besides.
//! - [`Tampering`] has a node lie, or see messages in the worst order.
//! - [`client`] is the client's side: redirects, timeouts and retries, as a pure state machine.

pub mod client;
mod ids;
mod journal;
mod machine;
mod model_hints;
mod protocol;
#[doc(hidden)]
pub mod released;
mod status;
mod tamper;
mod test_network;
pub mod wal;

pub use ids::{NodeId, RequestId};
pub use journal::{Journal, ShortJournal};
pub use machine::{Effect, Effects, Input, Machine, Reading};
pub use model_hints::{Explored, Pace};
pub use protocol::{Asker, Ended, ModelCheckable, Protocol, Reply};
pub use status::{Observation, Role, RoleName, Status};
pub use tamper::{CloneFn, Tamper, Tampering};
pub use test_network::Network;
