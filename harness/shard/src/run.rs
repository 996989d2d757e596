//! Runs one shard of each kind of command, and saves its progress.

mod machines;
mod matrix;
mod processes;
mod suite;

pub use machines::MachineShard;
pub use matrix::matrix;
pub use processes::ProcessShard;
pub use suite::suite;
