//! The linearizability checkers against naive oracles, other implementations and snapshots.

mod cases;
mod custom;
mod engine;
mod long_histories;
mod models;
mod online_memory;
mod search;
mod signatures;
