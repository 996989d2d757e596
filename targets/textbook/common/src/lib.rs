//! The parts that textbook targets share, so that each one is mostly its protocol.
//!
//! - [`Description`] is a target's name, options and guarantees as a constant.
//! - [`System`] is a protocol written as handlers, and [`Node`] turns it into a
//!   [`Machine`](duress_target_api::Machine).
//! - [`Context`] gives handlers calls with retransmission, alarms, a write-ahead log and client replies.
//! - [`Inspectable`] systems also run in the model checker and under the `adversary` fault.
//! - [`Measurement`] reports a quantity that the `stats` checker compares with theory.
//! - [`Blob`] is file content whose corruption shows in a history.
#![warn(missing_docs)]

mod blob;
mod bytes;
mod context;
mod description;
mod id_map;
mod inspection;
mod measurement;
mod node;
mod settings;
mod system;

pub use blob::Blob;
pub use context::{Caller, Context, Envelope, wire_size};
pub use description::{
    ATOMIC_COMPACTION, Description, ExtendedDescription, MAX_NODES, SPARES, base_facts, bug, compact_after, founders,
    helpers, peers, rpc_timeout, tick_interval,
};
pub use inspection::{Inspectable, Shared};
pub use measurement::Measurement;
pub use node::{Node, Timer};
pub use settings::Settings;
pub use system::{Cx, Request, System, holdings, own_role};
