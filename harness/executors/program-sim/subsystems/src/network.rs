//! The network of simulated programs: IP sockets in virtual time, with the link faults of real runs.
//!
//! Linux's TCP timers run in real time, so its IP stack is not used. A pure model implements links, UDP and TCP. Each
//! socket of a program is a file of the simulated kernel, which the supervisor keeps in step with the model. The kernel
//! itself reads and writes established streams, and delivers small writes on healthy links. As on the local backend, links carry IPv4 only. IPv6 sockets reach
//! them through mapped addresses, and also have `::1`.
//!
//! [`Network`] runs in the supervisor. [`VirtualLinks`] controls it from the controller.

mod address;
mod bridge;
mod calls;
mod control;
mod interfaces;
mod links;
mod model;
mod netlink;
mod subsystem;
mod tables;

pub use links::VirtualLinks;
pub use model::{Packet, PacketKind, Protocol};
pub use subsystem::Network;
