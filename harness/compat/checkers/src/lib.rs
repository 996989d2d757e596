//! The released names of `duress-checkers`. New code uses `duress_catalog`.

pub use duress_catalog::*;
