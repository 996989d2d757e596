//! Long-running clusters and manual fault injection.
//!
//! A long-running cluster is an ordinary run whose main phase is driven through a control socket, so manual operations
//! and faults are recorded and checked like any others. [`daemon`] starts and stops clusters, [`registry`] finds them
//! by name, and [`server`] answers the requests of [`protocol`].
//!
//! [`clock_skew`] acts on processes outside any cluster, and [`cleanup`] undoes the changes of crashed controllers.

pub mod cleanup;
pub mod clock_skew;
pub mod daemon;
pub mod faults;
mod journal;
pub mod protocol;
pub mod recording;
pub mod registry;
pub mod server;
pub mod status;
pub mod tail;
mod terminal;
pub mod top;
