//! Increments and reads of many counters: lost and repeated increments show in every later read.

use duress_checker_api::Checker;
use duress_core::history::{Function, Op, Value};
use duress_core::plugin::{KeySpace, Opt, OptionError, Opts, Shrink, TargetFacts};
use duress_core::seed::{Decision, Seed};
use duress_workload_api::{Generator, Workload, WorkloadSize};
use smol_str::{SmolStr, format_smolstr};

use crate::checkers_named;
use crate::keyed::{FIRST_KEY, Keyed, MIX, ObjectKind, check_mix, pick_weighted};

static OPTIONS: &[Opt] = &[
    Opt::concurrency(),
    Opt::rate(),
    Opt::ops(),
    Opt::integer("keys", 1..=10_000, 5, "Number of counters in use at a time.").shrunk(Shrink::Few),
    Opt::integer("ops_per_key", 1..=1_000, 60, "Operations on a counter before it is replaced by a fresh one."),
    Opt::integer("max_amount", 1..=1_000_000, 5, "Maximum amount of an increment."),
    Opt::weights(MIX, &["increment", "read"], 1_000, &[50, 50], "Relative weight of each operation."),
];

/// The workload.
pub struct CounterWorkload;

impl duress_core::plugin::Workload for CounterWorkload {
    fn name(&self) -> &'static str {
        "counter"
    }

    fn about(&self) -> &'static str {
        "increments and reads many counters; each increment must apply once"
    }

    fn options(&self) -> &'static [Opt] {
        OPTIONS
    }

    fn check(&self, options: &Opts, _target: &str, _facts: &TargetFacts) -> Result<(), OptionError> {
        check_mix(options)
    }

    fn key_space(&self, _options: &Opts) -> KeySpace {
        KeySpace::Numbered("c".into())
    }

    fn functions(&self, _options: &Opts) -> Vec<&'static str> {
        vec!["increment", "read"]
    }
}

impl Workload for CounterWorkload {
    fn generator(&self, options: &Opts, size: &WorkloadSize, seed: Seed) -> Box<dyn Generator> {
        let [keys, ops_per_key, max_increment] =
            ["keys", "ops_per_key", "max_amount"].map(|name| options.integer(name));
        let counters = Counters { max_increment, mix: options.weights(MIX).to_vec() };
        Box::new(Keyed::new(counters, keys as usize, ops_per_key as u32, size, seed))
    }

    fn checkers(&self, _options: &Opts) -> Vec<Box<dyn Checker>> {
        checkers_named(&["counter"])
    }
}

struct Counters {
    max_increment: u64,
    mix: Vec<u64>,
}

impl ObjectKind for Counters {
    type Object = SmolStr;

    fn fresh(&self, number: u64) -> SmolStr {
        format_smolstr!("c{number}")
    }

    fn next(&self, counter: &mut SmolStr, decide: impl Fn(u64) -> Decision) -> Op {
        match pick_weighted(&self.mix, decide(FIRST_KEY)) {
            0 => Op::on(Function::other("increment"), &*counter, 1 + decide(FIRST_KEY + 1).below(self.max_increment)),
            _ => Op::on(Function::Read, &*counter, Value::Nil),
        }
    }

    fn final_ops(&self, counter: &SmolStr) -> Vec<Op> {
        vec![Op::on(Function::Read, counter, Value::Nil)]
    }
}
