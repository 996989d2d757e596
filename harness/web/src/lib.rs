//! The web UI behind `duress serve`: search, compare, watch and repeat stored runs.
//!
//! Whoever can reach it can start runs, so it listens on this machine only, or asks for a token. Pages of other
//! sites can't use a browser that may: requests must name this host, and what changes something needs a secret
//! that only our own pages have. Stored files may come from anyone, so they are served in a sandbox with an origin of its
//! own, from which that secret cannot be read.

mod access;
mod actions;
mod browse;
mod live;
mod pages;
mod report;
mod retention;
mod server;
mod state;
mod store;

pub use retention::Limits;
pub use server::{Options, serve};
