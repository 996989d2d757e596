//! The `docker` backend: runs each node in a container of Docker or a compatible engine.

mod launcher;
mod services;

use duress_agent::Far;
use duress_deploy_api::Backend;

pub use launcher::{Leftover, image_starts, leftovers};

/// The backend of this crate.
pub static BACKEND: &dyn Backend = &Far(&launcher::Docker);
