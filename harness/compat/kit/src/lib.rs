//! The released names of `duress-kit`. New code uses `duress_adapter`.

pub use duress_adapter::*;
