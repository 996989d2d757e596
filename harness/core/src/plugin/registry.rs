//! The plugins that a scenario can name.

use crate::plugin::{Opt, Target, Workload};

/// A checker that a scenario can select.
#[derive(Clone, Copy, Debug)]
pub struct CheckerDescriptor {
    /// The name used in scenarios.
    pub name: &'static str,
    /// The checker's options.
    pub options: &'static [Opt],
}

/// The available plugins. The first target and the first workload are the defaults.
#[derive(Clone, Copy)]
pub struct PluginCatalog<'a> {
    /// The targets; at least one.
    pub targets: &'a [&'static dyn Target],
    /// The workloads; at least one.
    pub workloads: &'a [&'static dyn Workload],
    /// The checkers available in addition to a workload's own.
    pub checkers: &'a [CheckerDescriptor],
}

impl PluginCatalog<'_> {
    /// The target of this name.
    pub fn target(&self, name: &str) -> Option<&'static dyn Target> {
        self.targets.iter().copied().find(|target| target.name() == name)
    }

    /// The workload of this name.
    pub fn workload(&self, name: &str) -> Option<&'static dyn Workload> {
        self.workloads.iter().copied().find(|workload| workload.name() == name)
    }
}
