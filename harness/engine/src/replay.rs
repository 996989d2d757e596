//! Replays a repro: exactly in the simulator, or approximately on a real cluster.

#[cfg(feature = "run")]
pub mod cluster;
mod exact;
mod report;
mod source;

pub use exact::{ReplayOptions, replay};
pub use report::{NearbyReport, ReplayReport};
pub use source::{ReproSource, finding_in, parse, stored_simulation};
