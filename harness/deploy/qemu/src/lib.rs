//! The `vm` backend: runs each node in a QEMU virtual machine.

mod guest_init;
mod launcher;

use duress_agent::RemoteBackend;
use duress_deploy_api::Backend;

pub use guest_init::run_guest_init;

/// The backend of this crate.
pub static BACKEND: &dyn Backend = &RemoteBackend(&launcher::QemuLauncher);
