//! The linearizability checker for any [`Object`].

pub(crate) mod decode;
mod excerpt;
mod explain;
mod partitions;
pub(crate) mod shrink;
pub(crate) mod subject;

use duress_checker_api::initial::INITIAL;
use duress_checker_api::{Checker, Deadline, Initial, Report, Run, Settings, check_workload};
use duress_core::plugin::{Opt, Opts};

use self::decode::read;
use crate::initial::with_initial;
use crate::object::Object;

/// Options for checking one partition.
#[derive(Clone, Copy)]
pub(crate) struct PartitionOptions {
    /// Whether the initial state is unknown.
    pub(crate) unknown: bool,
    pub(crate) deadline: Deadline,
    pub(crate) memory: usize,
    pub(crate) certify: bool,
}

/// Checks the linearizability of an object's histories.
pub(crate) struct Linearizable<O>(pub O);

impl<O: Object + Copy + 'static> Checker for Linearizable<O> {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn about(&self) -> &'static str {
        self.0.description()
    }

    fn heeds(&self, _: &Initial) -> bool {
        true
    }

    fn options(&self) -> &'static [Opt] {
        &[INITIAL]
    }

    fn with(&self, options: &Opts) -> Option<Box<dyn Checker>> {
        with_initial(Box::new(Linearizable(self.0)), options)
    }

    fn judge(&self, history: &Run<'_>, settings: &Settings) -> Report {
        self.check_run(history, settings)
    }
}

impl<O: Object> Linearizable<O> {
    /// Decodes and checks a history.
    pub(crate) fn check_run(&self, history: &Run<'_>, settings: &Settings) -> Report {
        let deadline = Deadline::after(settings.budget.time);
        check_workload(history, |history| match read(&self.0, history, &settings.initial) {
            Ok(read) => self.check(history, &read, deadline, settings),
            Err((location, reason)) => Report::unsupported(self.0.name(), &location, &reason),
        })
    }
}
