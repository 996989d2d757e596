//! The careful file transfer of J. Saltzer, D. Reed and D. Clark, "End-to-End Arguments in System Design" (1984).
//!
//! Acknowledgements on every link cope with lossy links, but not with a router that loses a packet after acknowledging it.
//! Nodes talk over TCP, which would hide a `loss` fault, so each node drops its outgoing packets itself.

mod node;
mod target;

pub use node::FileTransfer;
