//! The released name of `duress-machine-sim`.

pub use duress_machine_sim::*;
