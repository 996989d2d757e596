//! The released names of `duress-seed`. New code uses `duress_core::seed`.

pub use duress_core::seed::{Decision, Seed, Shape, Stream, shuffled};
