//! The released names of `duress-backend`. New code uses `duress_deploy_api`.

pub use duress_deploy_api::*;
