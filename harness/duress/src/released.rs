//! The names of release 0.1. They must not change.

use std::process::ExitCode;

pub use duress_backend as backend;
pub use duress_checkers as checkers;
pub use duress_history as history;
pub use duress_kit as kit;
pub use duress_machine as machine;
pub use duress_plug as plug;
pub use duress_workloads as workloads;

use crate::{Plugins, Targets};

/// The earlier name of [`Targets`].
pub type Kits = Targets;

/// The earlier form of [`Plugins`].
#[derive(Clone, Copy, Default)]
pub struct Plugs<'a> {
    /// See [`Plugins::targets`].
    pub targets: &'a [Kits],
    /// See [`Plugins::workloads`].
    pub workloads: &'a [&'static [&'static dyn workloads::Workload]],
    /// See [`Plugins::checkers`].
    pub judges: &'a [&'static [&'static dyn checkers::Judge]],
    /// See [`Plugins::backends`].
    pub backends: &'a [&'static [&'static dyn backend::Backend]],
}

impl Plugs<'_> {
    /// See [`Plugins::main`].
    pub fn main(&self) -> ExitCode {
        let Plugs { targets, workloads, judges, backends } = *self;
        Plugins { targets, workloads, checkers: judges, backends }.main()
    }
}

/// The earlier form of [`target::prelude`](crate::target::prelude). Its `Machine` requires `Clone + Eq + Hash`.
pub mod prelude {
    pub use duress_history::{Function, Op, Value};
    pub use duress_kit::{Kit, Machines};
    pub use duress_machine::client::{Answer, Disposition};
    pub use duress_machine::{
        Asker, Effect, Effects, Input, Journal, Machine, NodeId, Observation, Protocol, Reading, Reply, RequestId,
        Role, RoleName, Status,
    };
    pub use duress_plug::{Bug, Facts, Group, Opt, Opts, Problem, Target};

    pub use super::Kits;
}
