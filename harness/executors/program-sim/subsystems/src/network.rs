//! The network of simulated programs: IPv4 sockets in virtual time, with the link faults of real runs.
//!
//! The kernel's TCP timers run in real time, so its IP stack is not used. A pure model implements links, UDP and TCP.
//! Each socket of a program is one end of a Unix socket pair, whose other end the supervisor keeps in step with the
//! model. `poll`, `epoll`, `dup`, `fork` and `close` therefore work unchanged.
//!
//! [`Network`] runs in the supervisor. [`VirtualLinks`] controls it from the controller.

mod bridge;
mod calls;
mod control;
mod links;
mod model;
mod netlink;
mod subsystem;

pub use links::VirtualLinks;
pub use model::{Packet, PacketKind, Protocol};
pub use subsystem::Network;
