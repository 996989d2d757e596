//! The interface between workloads and the code that runs them.
//!
//! A [`Generator`] is a pure function of a seed, the time and the completions that it has seen. The simulator or a real
//! run requests the [`Next`] operation of each [`Slot`], executes it and reports the completion. A [`Workload`] is a
//! plugin that declares options, a generator and default checkers; [`ConfiguredWorkload`] pairs it with option values. [`limit`]
//! bounds the rate, count and duration of operations. [`client`] holds the client-side logic, such as leases.
#![warn(missing_docs)]

pub mod client;
mod combined;
mod generator;
pub mod limit;
mod model_check;
mod workload;

pub use combined::CombinedGenerator;
pub use duress_core::history::PROBE_KEY_PREFIX;
pub use generator::{FinalOp, GENERATOR_FAILED, Generator, Next, Slot};
pub use model_check::ModelWorkload;
pub use workload::{ConfiguredWorkload, Workload, WorkloadSize, probe};
