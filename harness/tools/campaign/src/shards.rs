//! Splits a hunt, a suite or a matrix into shards that run on separate machines, and merges their results.
//!
//! Shards never communicate. Each derives its share of the work from its [`Shard`] number, and keeps one [`ShardFile`].
//! That file is both the checkpoint from which the shard resumes and its result. [`run`] runs a shard, and [`merge()`]
//! combines the files.

mod file;
mod matrix;
mod merge;
mod result;
pub mod run;
mod shard;
mod suite;

pub use duress_engine::fingerprint::Inputs;
pub use file::{ShardFile, file_stem, read, reopen, result_files};
pub use matrix::{CellResult, MatrixResult};
pub use merge::{Merged, merge};
pub use result::{Payload, ShardResult};
pub use shard::{InvalidShard, Shard, ranges};
pub use suite::{SuiteEntry, SuiteResult};
