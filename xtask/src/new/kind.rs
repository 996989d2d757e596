//! The kinds of plugins that can be created.

use clap::ValueEnum;

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Kind {
    /// A system under test
    Target,
    /// A generator of client operations, with default checkers
    Workload,
    /// A checker of histories
    Checker,
    /// A backend that creates hosts and runs processes on them
    Backend,
}

/// The properties of one kind of plugin.
pub(crate) struct Template {
    /// The folder in `xtask/templates`, and the kind's name on the command line.
    pub(crate) name: &'static str,
    /// The directory that receives the new crate.
    pub(crate) parent: &'static str,
    /// An expression for the crate's list of plugins, with `CRATE` in place of the crate name.
    pub(crate) list: &'static str,
    /// Arguments of `duress` that use the plugin, up to its name.
    pub(crate) usage: &'static str,
}

/// The binary creates the adapter, so that a target crate does not depend on the simulator or the runtime.
const TARGET_LIST: &str = "&[&const { duress::target::Machines::<CRATE::Node>::new() }]";

impl Kind {
    pub(crate) fn template(self) -> Template {
        let (name, parent, list, usage) = match self {
            Kind::Target => ("target", "targets", TARGET_LIST, "hunt --runs 100 --target"),
            Kind::Workload => ("workload", "workloads", "CRATE::WORKLOADS", "run --duration 5s --workload"),
            Kind::Checker => ("checker", "checkers", "CRATE::CHECKERS", "check RUN --model"),
            Kind::Backend => {
                ("backend", "harness/deploy", "CRATE::BACKENDS", "run --duration 5s --faults kill --backend")
            }
        };
        Template { name, parent, list, usage }
    }
}
