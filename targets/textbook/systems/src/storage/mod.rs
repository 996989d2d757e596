//! Storage that survives the loss of servers.
//!
//! - [`Gfs`] replicates chunks under a master.
//! - [`ErasureStore`] stores objects as coded shards.

mod erasure;
mod gfs;

pub use erasure::ErasureStore;
pub use erasure::code::Code;
pub use gfs::Gfs;
