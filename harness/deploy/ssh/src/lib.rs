//! The `ssh` backend: runs nodes on hosts that are reachable by SSH.

mod launcher;

use duress_agent::RemoteBackend;
use duress_deploy_api::Backend;

/// The backend of this crate.
pub static BACKEND: &dyn Backend = &RemoteBackend(&launcher::Ssh);
