//! The `suspicions` workload reads each node's list of suspects, and [`Detection`] compares it with the injected
//! crashes.

mod checker;

use std::time::Duration;

use duress_checker_api::Checker;
use duress_core::history::{Completion, Function, Op, Value};
use duress_core::plugin::{Opt, Opts};
use duress_core::seed::Seed;
use duress_workload_api::{Generator, Next, Slot, Workload, WorkloadSize};

pub use checker::Detection;

/// The workloads of this crate.
pub static WORKLOADS: &[&'static dyn Workload] = &[&Suspicions];

/// The function that returns the names of the suspected nodes.
const SUSPECTS: &str = "suspects";

static OPTIONS: &[Opt] = &[
    Opt::concurrency(),
    Opt::rate(),
    Opt::ops(),
    Opt::millis("within", 1..=60_000, 1_000, "Time within which every node must detect a failure or a recovery."),
];

struct Suspicions;

impl duress_core::plugin::Workload for Suspicions {
    fn name(&self) -> &'static str {
        "suspicions"
    }

    fn about(&self) -> &'static str {
        "polls each node's failure detector; exactly the failed nodes must be suspected"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn functions(&self, _options: &Opts) -> Vec<&'static str> {
        vec![SUSPECTS]
    }
}

impl Workload for Suspicions {
    fn generator(&self, _options: &Opts, _size: &WorkloadSize, _seed: Seed) -> Box<dyn Generator> {
        Box::new(SuspectQueries)
    }

    fn is_refusal_an_outage(&self) -> bool {
        true
    }

    fn checkers(&self, options: &Opts) -> Vec<Box<dyn Checker>> {
        vec![Box::new(Detection { within: options.duration("within") })]
    }
}

/// Repeats the one query.
struct SuspectQueries;

impl Generator for SuspectQueries {
    fn next(&mut self, _slot: Slot, _now: Duration) -> Next {
        Next::Op(Op::new(Function::named(SUSPECTS), Value::Nil))
    }

    fn completed(&mut self, _slot: Slot, _completion: &Completion, _now: Duration) {}
}
