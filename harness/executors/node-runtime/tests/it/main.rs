//! Integration tests of `duress-node-runtime`.

mod bundled;
mod client;
mod client_host;
mod nodes;
mod support;
mod wal_kill;
