//! Stores that partition their keys by consistent hashing.
//!
//! - [`HashRing`] changes its membership without losing keys, and places replicas in different racks.
//! - [`Dynamo`] stays writable during failures, and reconciles its replicas afterwards.

mod dynamo;
mod partitioned;
mod ring;

pub use dynamo::Dynamo;
pub use partitioned::HashRing;
