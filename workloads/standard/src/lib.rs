//! Workloads: what is asked of a target, and what the answers are judged by.
//!
//! A [`Generator`] is a pure function of a seed, of the time, and of the completions it has seen.
//! It knows nothing of worlds: whoever runs it asks each [`Slot`] for its [`Next`] operation,
//! carries it out, and reports the completion. Each [`Workload`] is a plug, which declares its
//! options; [`ALL`] lists them, and a [`Chosen`] one is ready to run. [`limit`] holds what they
//! share. [`client`] is what a client does besides asking the target.

pub mod append_log;
pub mod bank;
pub mod broadcast;
pub mod client;
pub mod consensus;
pub mod counter;
pub mod echo;
mod generator;
pub mod idle;
pub mod kafka;
mod keyed;
pub mod limit;
pub mod lock;
pub mod multi_register;
pub mod pn_counter;
pub mod queue;
pub mod register;
pub mod set;
pub mod set_removes;
mod small;
pub mod transactions;
pub mod unique_ids;
mod workload;

pub use duress_core::history::PROBES;
pub use generator::{FinalOp, Generator, Next, Slot};
pub use small::Small;
pub use workload::{ALL, Chosen, Size, Workload, judged_by, named, plugs, probe};
