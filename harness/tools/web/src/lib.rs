//! The web UI behind `duress serve`: search, compare, watch and repeat stored runs.
//!
//! A client of the server can read logs and start runs, so it needs the token in the printed link. Against cross-site
//! requests, mutating requests also need a secret that only the server's own pages contain. Stored files are untrusted,
//! so they are served from a sandboxed origin that cannot read that secret.

mod access;
mod actions;
mod browse;
mod details;
mod findings;
mod live;
mod pages;
mod report;
mod retention;
mod server;
mod state;
mod store;
mod trends;

pub use retention::RetentionLimits;
pub use server::{Options, serve};
