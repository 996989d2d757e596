//! Increments and reads of many counters: lost and repeated increments show in every later read.

use duress_checker_api::Judge;
use duress_core::history::{Function, Op, Value};
use duress_core::plugin::{Facts, Opt, Opts, Problem, Shrink};
use duress_core::seed::{Decision, Seed};
use duress_workload_api::{Generator, Size, Workload};
use smol_str::{SmolStr, format_smolstr};

use crate::judged_by;
use crate::keyed::{Keyed, MIX, OWN, Thing, check_mix, drawn};

static OPTIONS: &[Opt] = &[
    Opt::concurrency(),
    Opt::rate(),
    Opt::ops(),
    Opt::integer("keys", 1..=10_000, 5, "Counters in use at a time.").shrunk(Shrink::Few),
    Opt::integer("ops_per_key", 1..=1_000, 60, "Operations on a counter before it is replaced by a fresh one."),
    Opt::integer("most", 1..=1_000_000, 5, "An increment is by a number from 1 to this."),
    Opt::weights(MIX, &["increment", "read"], 1_000, &[50, 50], "How often each kind of operation is chosen."),
];

/// The workload.
pub struct Plug;

impl duress_core::plugin::Workload for Plug {
    fn name(&self) -> &'static str {
        "counter"
    }

    fn about(&self) -> &'static str {
        "increments and reads of many counters; each increment must count once"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn check(&self, options: &Opts, _target: &str, _facts: &Facts) -> Result<(), Problem> {
        check_mix(options)
    }

    fn functions(&self, _options: &Opts) -> Vec<&'static str> {
        vec!["increment", "read"]
    }
}

impl Workload for Plug {
    fn generator(&self, options: &Opts, size: &Size, seed: Seed) -> Box<dyn Generator> {
        let [keys, ops_per_key, most] = ["keys", "ops_per_key", "most"].map(|name| options.integer(name));
        let counters = Counters { most, mix: options.weights(MIX).to_vec() };
        Box::new(Keyed::new(counters, keys as usize, ops_per_key as u32, size, seed))
    }

    fn judges(&self, _options: &Opts) -> Vec<Box<dyn Judge>> {
        judged_by(&["counter"])
    }
}

struct Counters {
    most: u64,
    mix: Vec<u64>,
}

impl Thing for Counters {
    type One = SmolStr;

    fn fresh(&self, number: u64) -> SmolStr {
        format_smolstr!("c{number}")
    }

    fn next(&self, counter: &mut SmolStr, decide: impl Fn(u64) -> Decision) -> Op {
        match drawn(&self.mix, decide(OWN)) {
            0 => Op::on(Function::other("increment"), &*counter, 1 + decide(OWN + 1).below(self.most)),
            _ => Op::on(Function::Read, &*counter, Value::Nil),
        }
    }

    fn last(&self, counter: &SmolStr) -> Vec<Op> {
        vec![Op::on(Function::Read, counter, Value::Nil)]
    }
}
