//! The released names of `duress-workloads`. New code uses `duress_standard_workloads`.

pub use duress_standard_workloads::*;
