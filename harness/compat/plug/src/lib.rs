//! The released names of `duress-plug`. New code uses `duress_core::plugin`.

pub use duress_core::plugin::*;
