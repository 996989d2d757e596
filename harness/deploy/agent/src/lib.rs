//! The shared implementation of the remote backends: Docker, QEMU and SSH.
//!
//! A remote backend implements [`AgentLauncher`]: it supplies a command whose standard input and output are connected to an
//! *agent*, which is this same program on the remote host. [`RemoteBackend`] turns that into a complete backend.
//!
//! ```text
//!  outside               inside the sandbox                        remote host
//!  broker ── starts ──►  docker run -i … duress agent  ═════════►  agent, in its own sandbox
//!                        connection ◄──── RPC ──────────────────►  ├ host n1: processes, clocks, disks
//!                         │ └ frames ► proxy of n1 on the fabric   └ frames of its interface
//!                        clients, fabric, probes
//! ```
//!
//! - `protocol` defines the requests and their framing.
//! - `server` is the agent. It creates one host as the local backend does, executes requests on it, and removes
//!   everything when its controller disappears.
//! - `connection` is the controller's RPC client for one agent.
//! - `deployment` implements the deployment traits over one connection per host. The fabric stays in the controller,
//!   so network faults, evidence and captures are those of the local backend. If the hosts stay on their own network,
//!   client hosts get agents too, and nftables filters packets on the nodes' hosts.
//! - [`broker`] launches agents from outside the sandbox, where container engines and networks are reachable.
//! - [`executable`] packs this program with its libraries, so that a remote host needs only a kernel.

mod backend;
pub mod broker;
pub mod command;
mod connection;
mod deployment;
pub mod executable;
mod launcher;
mod protocol;
mod server;
mod time;

pub use backend::RemoteBackend;
pub use deployment::host_network::packet_filter_unsupported;
pub use launcher::{AgentLauncher, ContainerRequest, LaunchError, LaunchRequest};
pub use server::host_network::filter::packet_filter_error;
pub use server::kernel_clocks::{KERNEL_CLOCKS_PARAMETER, KernelClocks};
pub use server::{AGENT_DIR_VARIABLE, HOST_NETWORK_FLAG, reattach, run_agent};
pub use time::now;
