//! Integration tests of `duress-runtime`.

mod bundled;
mod client;
mod client_host;
mod nodes;
mod support;
mod wal_kill;
