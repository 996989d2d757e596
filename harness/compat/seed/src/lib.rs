//! The released names of `duress-seed`. New code uses `duress_core::seed`.

pub use duress_core::seed::{Decision, DelayDistribution as Shape, Seed, Stream, shuffled};
