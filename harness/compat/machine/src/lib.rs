//! The released names of `duress-machine`. New code uses `duress_target_api`.

pub use duress_target_api::*;
