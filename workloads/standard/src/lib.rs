//! The standard workloads, one per module. [`ALL`] lists them, and [`duress_workload_api`] defines their traits.
#![warn(missing_docs)]

pub mod append_log;
pub mod bank;
pub mod broadcast;
mod checkers;
pub mod commands;
pub mod consensus;
pub mod counter;
pub mod custom;
pub mod echo;
pub mod idle;
pub mod jobs;
pub mod kafka;
mod keyed;
pub mod lease;
pub mod lock;
mod model_check;
pub mod multi_register;
pub mod pn_counter;
pub mod queue;
pub mod register;
mod registry;
pub mod set;
pub mod set_removes;
pub mod transactions;
pub mod unique_ids;

pub use checkers::checkers_named;
pub use registry::{ALL, definitions, named};
