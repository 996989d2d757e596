//! The `vm` backend: runs each node in a QEMU virtual machine.

mod guest_init;
mod launcher;

use duress_agent::Far;
use duress_deploy_api::Backend;

pub use guest_init::machine;

/// The backend of this crate.
pub static BACKEND: &dyn Backend = &Far(&launcher::Machines);
