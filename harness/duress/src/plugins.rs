//! Plugin registration.

use duress_adapter::TargetAdapter;
use duress_checker_api::Checker;
use duress_deploy_api::Backend;
use duress_engine::{Engine, Registry};
use duress_workload_api::Workload;

/// A list of targets. The first is the default.
pub type Targets = &'static [&'static dyn TargetAdapter];

/// Your plugins. Each field takes one list per crate. The built-in workloads, checkers and backends come first.
#[derive(Clone, Copy, Default)]
pub struct Plugins<'a> {
    /// Systems under test. The first is the default.
    pub targets: &'a [Targets],
    /// Generators of operations, with their default checkers.
    pub workloads: &'a [&'static [&'static dyn Workload]],
    /// Checkers that a scenario can name.
    pub checkers: &'a [&'static [&'static dyn Checker]],
    /// Providers of hosts for real processes.
    pub backends: &'a [&'static [&'static dyn Backend]],
}

impl Plugins<'_> {
    pub(crate) fn registry(&self, built_in_backends: &[&'static dyn Backend]) -> Registry {
        let mut registry = Registry { backends: built_in_backends.to_vec(), ..Registry::standard() };
        registry.targets.extend(self.targets.concat());
        registry.workloads.extend(self.workloads.concat());
        registry.checkers.extend(self.checkers.concat());
        registry.backends.extend(self.backends.concat());
        registry
    }
}

impl From<Plugins<'_>> for Engine {
    fn from(plugins: Plugins<'_>) -> Engine {
        Engine::new(plugins.registry(&[]))
    }
}
