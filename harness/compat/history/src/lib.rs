//! The released names of `duress-history`. New code uses `duress_core::history`.

pub use duress_core::history::*;
