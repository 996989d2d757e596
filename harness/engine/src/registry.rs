//! The plugins that scenarios can name.

use duress_adapter::TargetAdapter;
use duress_checker_api::Checker;
use duress_deploy_api::Backend;
use duress_workload_api::Workload;

/// The name of the simulator in `--backend`.
pub const SIM: &str = "sim";

/// All plugins of an [`Engine`](crate::Engine). If two have the same name, the first one is used.
#[derive(Clone)]
pub struct Registry {
    /// Systems under test. The first is the default.
    pub targets: Vec<&'static dyn TargetAdapter>,
    pub workloads: Vec<&'static dyn Workload>,
    pub checkers: Vec<&'static dyn Checker>,
    /// Backends for real processes. The first is the default. One named [`SIM`] simulates programs.
    pub backends: Vec<&'static dyn Backend>,
}

impl Registry {
    /// The built-in workloads and checkers, without targets or backends.
    pub fn standard() -> Registry {
        Registry {
            targets: Vec::new(),
            workloads: duress_standard_workloads::ALL.to_vec(),
            checkers: duress_catalog::all().collect(),
            backends: Vec::new(),
        }
    }
}
