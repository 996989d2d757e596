//! The `docker` backend: runs each node in a container of Docker or a compatible engine.

mod launcher;
mod services;
mod upload;

use duress_agent::RemoteBackend;
use duress_deploy_api::Backend;

pub use launcher::{OrphanedContainer, image_config, orphaned_containers};

/// The backend of this crate.
pub static BACKEND: &dyn Backend = &RemoteBackend(&launcher::Docker);
