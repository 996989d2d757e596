//! Runs one shard of each kind of command, and saves its progress.

mod hunt;
mod matrix;
mod suite;

pub use hunt::HuntShard;
pub use matrix::matrix;
pub use suite::suite;
