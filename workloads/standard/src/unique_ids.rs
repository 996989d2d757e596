//! Ids that must be given out once.

use std::time::Duration;

use duress_checker_api::Checker;
use duress_core::history::{Completion, Function, Op, Value};
use duress_core::plugin::{KeySpace, Opt, Opts};
use duress_core::seed::Seed;
use duress_workload_api::{Generator, Next, Slot, Workload, WorkloadSize};

use crate::checkers_named;

static OPTIONS: &[Opt] = &[Opt::concurrency(), Opt::rate(), Opt::ops()];

/// The workload.
pub struct UniqueIdsWorkload;

impl duress_core::plugin::Workload for UniqueIdsWorkload {
    fn name(&self) -> &'static str {
        "unique-ids"
    }

    fn about(&self) -> &'static str {
        "generates IDs; all must be unique"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn key_space(&self, _options: &Opts) -> KeySpace {
        KeySpace::Unkeyed
    }

    fn functions(&self, _options: &Opts) -> Vec<&'static str> {
        vec!["generate"]
    }
}

impl Workload for UniqueIdsWorkload {
    fn generator(&self, _options: &Opts, _size: &WorkloadSize, _seed: Seed) -> Box<dyn Generator> {
        Box::new(Ids)
    }

    fn checkers(&self, _options: &Opts) -> Vec<Box<dyn Checker>> {
        checkers_named(&["unique-ids"])
    }
}

/// Repeats the one request.
struct Ids;

impl Generator for Ids {
    fn next(&mut self, _slot: Slot, _now: Duration) -> Next {
        Next::Op(Op::new(Function::Generate, Value::Nil))
    }

    fn completed(&mut self, _slot: Slot, _completion: &Completion, _now: Duration) {}
}
