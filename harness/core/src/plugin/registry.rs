//! The plugins that a scenario can name.

use crate::plugin::{Opt, Target, Workload};

/// What can judge a run, as far as a scenario chooses it.
#[derive(Clone, Copy, Debug)]
pub struct Judge {
    /// Its name, as in a scenario.
    pub name: &'static str,
    /// What can be chosen about it.
    pub options: &'static [Opt],
}

/// The plugs that there are. The first target and the first workload are what is meant where none is
/// named.
#[derive(Clone, Copy)]
pub struct Plugs<'a> {
    /// The targets; at least one.
    pub targets: &'a [&'static dyn Target],
    /// The workloads; at least one.
    pub workloads: &'a [&'static dyn Workload],
    /// The judges that can be chosen besides a workload's own.
    pub judges: &'a [Judge],
}

impl Plugs<'_> {
    /// The target of this name.
    pub fn target(&self, name: &str) -> Option<&'static dyn Target> {
        self.targets.iter().copied().find(|target| target.name() == name)
    }

    /// The workload of this name.
    pub fn workload(&self, name: &str) -> Option<&'static dyn Workload> {
        self.workloads.iter().copied().find(|workload| workload.name() == name)
    }
}
