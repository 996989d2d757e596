//! The agent: makes one host where it is, does to it what it is asked, and carries its frames.
//!
//! It is two processes, as every user of a sandbox is: one outside, which waits, and one inside, which works and with
//! which everything ends that it has made.

mod cgroup;
mod entry;
mod handler;
pub(crate) mod host_network;
pub(crate) mod kernel_clocks;

pub use entry::{FOLDER, ON_THEIR_NETWORK, again, agent};
