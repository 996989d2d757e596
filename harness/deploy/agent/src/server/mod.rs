//! The agent creates one host, executes the controller's requests on it, and tunnels its frames.
//!
//! Like every sandbox user, it consists of two processes. The outer one only waits. The inner one does the work, and
//! everything that it created ends with it.

mod cgroup;
mod entry;
mod handler;
pub(crate) mod host_network;
pub(crate) mod kernel_clocks;

pub use entry::{AGENT_DIR_VARIABLE, HOST_NETWORK_FLAG, reattach, run_agent};
